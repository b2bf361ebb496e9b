# matriarch router, for the cluster of the quick start: on each host with a PgBouncer. More: docs/routing.md
clusters:
  orders:                                    # scope of the cluster
    members: [https://192.0.2.11:8008, https://192.0.2.12:8008]   # some of them; the others are learned
    tls: {ca: /etc/matriarch/ca.crt}         # if the members have no TLS: omit this, and write http://
    credentials: {username: router, password: secret}             # of restapi.routers of the members
    pgbouncer:
      sockets: [/var/run/postgresql/.s.PGSQL.6432]
      include: /etc/pgbouncer/matriarch/orders.ini                # the router writes this file, and no other
