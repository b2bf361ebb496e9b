# A cluster of three on one machine, to look at: docker compose -f examples/compose.yaml up
# For production each member belongs on a host of its own. The image and its variables: docs/image.md
#   psql 'postgresql://postgres:change-me-1@127.0.0.1:15431,127.0.0.1:15432,127.0.0.1:15433/?target_session_attrs=read-write'
x-member: &member
  image: matriarch
  # A primary writes a checkpoint before it stops.
  stop_grace_period: 2m
  environment:
    SCOPE: demo
    PGPASSWORD_SUPERUSER: change-me-1
    PGPASSWORD_STANDBY: change-me-2
    # The members keep the lock among themselves. With an external DCS leave both out, and set ETCD3_HOSTS or the like.
    RAFT_PARTNER_ADDRS: db1:2380,db2:2380,db3:2380
    RAFT_PASSWORD: change-me-3

services:
  db1:
    <<: *member
    hostname: db1
    ports: ['127.0.0.1:15431:5432']
    volumes: ['db1:/home/postgres/pgdata']
  db2:
    <<: *member
    hostname: db2
    ports: ['127.0.0.1:15432:5432']
    volumes: ['db2:/home/postgres/pgdata']
  db3:
    <<: *member
    hostname: db3
    ports: ['127.0.0.1:15433:5432']
    volumes: ['db3:/home/postgres/pgdata']

volumes:
  db1:
  db2:
  db3:
