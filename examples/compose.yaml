# A cluster of three on one machine, to look at: docker compose -f examples/compose.yaml up
# For production each member belongs on a host of its own. The image and its variables: docs/image.md
#   export PGPASSWORD=$(docker compose -f examples/compose.yaml exec -T db1 cat /passwords/postgres)
#   psql 'postgresql://postgres@127.0.0.1:15431,127.0.0.1:15432,127.0.0.1:15433/?target_session_attrs=read-write'
x-member: &member
  image: matriarch
  # A primary writes a checkpoint before it stops.
  stop_grace_period: 2m
  depends_on:
    passwords: {condition: service_completed_successfully}
  environment:
    SCOPE: demo
    PGPASSWORD_SUPERUSER_FILE: /passwords/postgres
    PGPASSWORD_STANDBY_FILE: /passwords/standby
    # The members keep the lock among themselves. With an external DCS leave both out, and set ETCD3_HOSTS or the like.
    RAFT_PARTNER_ADDRS: db1:2380,db2:2380,db3:2380
    RAFT_PASSWORD_FILE: /passwords/raft

services:
  # Makes the passwords once. The volume is mounted where the image's user may write.
  passwords:
    image: matriarch
    volumes: ['passwords:/home/postgres/pgdata']
    working_dir: /home/postgres/pgdata
    entrypoint:
      - sh
      - -ec
      - umask 077; for name in postgres standby raft; do [ -s $$name ] || openssl rand -hex 24 > $$name; done; sync . *
  db1:
    <<: *member
    hostname: db1
    ports: ['127.0.0.1:15431:5432']
    volumes: ['db1:/home/postgres/pgdata', 'passwords:/passwords:ro']
  db2:
    <<: *member
    hostname: db2
    ports: ['127.0.0.1:15432:5432']
    volumes: ['db2:/home/postgres/pgdata', 'passwords:/passwords:ro']
  db3:
    <<: *member
    hostname: db3
    ports: ['127.0.0.1:15433:5432']
    volumes: ['db3:/home/postgres/pgdata', 'passwords:/passwords:ro']

volumes:
  passwords:
  db1:
  db2:
  db3:
