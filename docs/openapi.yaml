# The REST API of a member, as it serves it at /openapi.yaml.
# `npm run generate` rewrites the fields of the schemas that test/repository/generated/openapi-schemas.ts lists, and keeps their descriptions.
openapi: 3.1.0
info:
  title: Matriarch member REST API
  version: 4.1.4
  license: {name: MIT, identifier: MIT}
  description: 'The REST API that every member serves. It is compatible with that of Patroni 4.1. A caller that may not write sees nothing that may be secret (security.md). An unknown path never gets 404: a GET is treated as a health check, as the last path describes. x-200-when says when a check answers 200, and x-501-methods lists the methods that get the error page 501. HEAD and OPTIONS return the status code of GET, without headers or body.'
servers:
- url: '{scheme}://{host}:{port}'
  variables:
    scheme:
      default: http
      enum: [http, https]
    host: {default: 127.0.0.1}
    port: {default: '8008'}
tags:
- {name: health, description: Load-balancer checks}
- {name: probe, description: Kubernetes-style probes}
- {name: read, description: Monitoring}
- {name: config, description: Dynamic configuration}
- {name: action, description: Administrative actions}
- {name: peer, description: Member-to-member calls}
- {name: unrouted, description: Fall-through behaviour}
paths:
  /:
    get:
      tags: [health]
      operationId: get_root
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_root
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_root
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /primary:
    get:
      tags: [health]
      operationId: get_primary
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_primary
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_primary
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /master:
    get:
      tags: [health]
      operationId: get_master
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_master
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_master
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /read-write:
    get:
      tags: [health]
      operationId: get_read_write
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_read_write
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_read_write
      summary: 'Health check: primary with the leader lock, unless it waits for its standbys before it admits clients'
      x-200-when: 'The member holds the leader lock, admits clients, and is not in a standby cluster. In a pause without the DCS, its role is primary.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /leader:
    get:
      tags: [health]
      operationId: get_leader
      summary: 'Health check: any holder of the leader lock'
      x-200-when: 'The member holds the leader lock. In a pause without the DCS, its role is primary or standby_leader.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_leader
      summary: 'Health check: any holder of the leader lock'
      x-200-when: 'The member holds the leader lock. In a pause without the DCS, its role is primary or standby_leader.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_leader
      summary: 'Health check: any holder of the leader lock'
      x-200-when: 'The member holds the leader lock. In a pause without the DCS, its role is primary or standby_leader.'
      parameters:
      - {$ref: '#/components/parameters/writable'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /standby-leader:
    get:
      tags: [health]
      operationId: get_standby_leader
      summary: 'Health check: leader of a standby cluster'
      x-200-when: 'The member holds the leader lock of a standby cluster, and its role is replica or standby_leader.'
      parameters: []
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_standby_leader
      summary: 'Health check: leader of a standby cluster'
      x-200-when: 'The member holds the leader lock of a standby cluster, and its role is replica or standby_leader.'
      parameters: []
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_standby_leader
      summary: 'Health check: leader of a standby cluster'
      x-200-when: 'The member holds the leader lock of a standby cluster, and its role is replica or standby_leader.'
      parameters: []
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /standby_leader:
    get:
      tags: [health]
      operationId: get_standby_leader_alias
      summary: 'Health check: leader of a standby cluster'
      x-200-when: 'The member holds the leader lock of a standby cluster, and its role is replica or standby_leader.'
      parameters: []
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_standby_leader_alias
      summary: 'Health check: leader of a standby cluster'
      x-200-when: 'The member holds the leader lock of a standby cluster, and its role is replica or standby_leader.'
      parameters: []
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_standby_leader_alias
      summary: 'Health check: leader of a standby cluster'
      x-200-when: 'The member holds the leader lock of a standby cluster, and its role is replica or standby_leader.'
      parameters: []
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /replica:
    get:
      tags: [health]
      operationId: get_replica
      summary: 'Health check: running replica'
      x-200-when: 'The member is a running replica without the tag noloadbalance, and matches the lag, replication_state and tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_replica
      summary: 'Health check: running replica'
      x-200-when: 'The member is a running replica without the tag noloadbalance, and matches the lag, replication_state and tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_replica
      summary: 'Health check: running replica'
      x-200-when: 'The member is a running replica without the tag noloadbalance, and matches the lag, replication_state and tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /read-only:
    get:
      tags: [health]
      operationId: get_read_only
      summary: 'Health check: running replica or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /replica, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_read_only
      summary: 'Health check: running replica or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /replica, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_read_only
      summary: 'Health check: running replica or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /replica, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /sync:
    get:
      tags: [health]
      operationId: get_sync
      summary: 'Health check: synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a synchronous standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_sync
      summary: 'Health check: synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a synchronous standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_sync
      summary: 'Health check: synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a synchronous standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /synchronous:
    get:
      tags: [health]
      operationId: get_synchronous
      summary: 'Health check: synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a synchronous standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_synchronous
      summary: 'Health check: synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a synchronous standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_synchronous
      summary: 'Health check: synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a synchronous standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /read-only-sync:
    get:
      tags: [health]
      operationId: get_read_only_sync
      summary: 'Health check: synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /sync, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_read_only_sync
      summary: 'Health check: synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /sync, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_read_only_sync
      summary: 'Health check: synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /sync, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /read-only-synchronous:
    get:
      tags: [health]
      operationId: get_read_only_synchronous
      summary: 'Health check: synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /sync, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_read_only_synchronous
      summary: 'Health check: synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /sync, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_read_only_synchronous
      summary: 'Health check: synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /sync, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /quorum:
    get:
      tags: [health]
      operationId: get_quorum
      summary: 'Health check: quorum synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_quorum
      summary: 'Health check: quorum synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_quorum
      summary: 'Health check: quorum synchronous standby'
      x-200-when: 'The member passes /replica, and the DCS names it as a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /read-only-quorum:
    get:
      tags: [health]
      operationId: get_read_only_quorum
      summary: 'Health check: quorum synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /quorum, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_read_only_quorum
      summary: 'Health check: quorum synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /quorum, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_read_only_quorum
      summary: 'Health check: quorum synchronous standby or leader'
      x-200-when: 'The member passes /primary, /standby-leader or /quorum, and matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /async:
    get:
      tags: [health]
      operationId: get_async
      summary: 'Health check: asynchronous standby'
      x-200-when: 'The member passes /replica and can read the DCS, which names it as neither a synchronous nor a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_async
      summary: 'Health check: asynchronous standby'
      x-200-when: 'The member passes /replica and can read the DCS, which names it as neither a synchronous nor a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_async
      summary: 'Health check: asynchronous standby'
      x-200-when: 'The member passes /replica and can read the DCS, which names it as neither a synchronous nor a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /asynchronous:
    get:
      tags: [health]
      operationId: get_asynchronous
      summary: 'Health check: asynchronous standby'
      x-200-when: 'The member passes /replica and can read the DCS, which names it as neither a synchronous nor a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_asynchronous
      summary: 'Health check: asynchronous standby'
      x-200-when: 'The member passes /replica and can read the DCS, which names it as neither a synchronous nor a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_asynchronous
      summary: 'Health check: asynchronous standby'
      x-200-when: 'The member passes /replica and can read the DCS, which names it as neither a synchronous nor a quorum standby.'
      parameters:
      - {$ref: '#/components/parameters/lag'}
      - {$ref: '#/components/parameters/replicationState'}
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /health:
    get:
      tags: [health]
      operationId: get_health
      summary: 'Health check: PostgreSQL is running'
      x-200-when: 'PostgreSQL is running, and the member matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [health]
      operationId: head_health
      summary: 'Health check: PostgreSQL is running'
      x-200-when: 'PostgreSQL is running, and the member matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [health]
      operationId: options_health
      summary: 'Health check: PostgreSQL is running'
      x-200-when: 'PostgreSQL is running, and the member matches the tag parameters.'
      parameters:
      - {$ref: '#/components/parameters/tagFilter'}
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /probe:
    get:
      tags: [probe]
      operationId: get_probe
      summary: 'A primary that suspects a stall asks this member to confirm it, or to check its own disk'
      parameters:
      - name: of
        in: query
        required: true
        description: >-
          leader: this member connects to the PostgreSQL of the leader. candidate: it makes a test write to its own disk, at most
          one in 5 seconds. dcs: it reads the DCS, and passes if its last write there has succeeded too.
          port:NAME: it connects to the PostgreSQL of that member
        schema: {type: string, pattern: '^(leader|candidate|dcs|port:.+)$'}
      security:
      - {}
      responses:
        '200':
          description: The result, after at most 0.7 seconds and five round trips between the members
          content:
            application/json:
              schema:
                type: object
                required: [result]
                properties:
                  result: {type: string, enum: [passed, failed, pending, unavailable]}
        '400':
          description: The parameter is missing or has another value
          content:
            text/html:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [probe]
      operationId: head_probe
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: As GET}
        '400': {description: As GET}
    options:
      tags: [probe]
      operationId: options_probe
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: As GET}
        '400': {description: As GET}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /liveness:
    get:
      tags: [probe]
      operationId: get_liveness
      summary: Check that the agent's HA loop runs
      parameters: []
      security:
      - {}
      x-200-when: 'The cluster is paused, or the next HA cycle is overdue by less than ttl on a running primary, and less than twice ttl on any other member.'
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [probe]
      operationId: head_liveness
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [probe]
      operationId: options_liveness
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /readiness:
    get:
      tags: [probe]
      operationId: get_readiness
      summary: 'Check that this member is the leader, or a streaming replica within the lag limit'
      parameters:
      - {$ref: '#/components/parameters/readinessLag'}
      - {$ref: '#/components/parameters/mode'}
      security:
      - {}
      x-200-when: 'The member holds the leader lock, or it is running, streams, and is at most lag behind the leader.'
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [probe]
      operationId: head_readiness
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [probe]
      operationId: options_readiness
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /patroni:
    get:
      tags: [read]
      operationId: get_status
      summary: Status of this member
      parameters: []
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_status
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_status
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /cluster:
    get:
      tags: [read]
      operationId: get_cluster
      summary: 'List the members and their roles, read from the DCS for this request'
      parameters: []
      security:
      - {}
      responses:
        '200':
          description: The members of the cluster
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterTopology'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '503': {$ref: '#/components/responses/StoreUnavailable'}
    head:
      tags: [read]
      operationId: head_cluster
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_cluster
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /history:
    get:
      tags: [read]
      operationId: get_history
      summary: Timeline history
      parameters: []
      security:
      - {}
      responses:
        '200':
          description: 'One row for each change of timeline, or an empty array'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/History'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '503': {$ref: '#/components/responses/StoreUnavailable'}
    head:
      tags: [read]
      operationId: head_history
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_history
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /config:
    get:
      tags: [config]
      operationId: get_config
      summary: Dynamic configuration as stored in the DCS
      parameters: []
      security:
      - {}
      responses:
        '200':
          description: 'The configuration as it is stored. A caller that may not write gets `<hidden>` in place of each value that may be secret'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DynamicConfig'}
        '502': {$ref: '#/components/responses/ErrorPage502'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '503': {$ref: '#/components/responses/StoreUnavailable'}
    head:
      tags: [config]
      operationId: head_config
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '502': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [config]
      operationId: options_config
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '502': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
    patch:
      tags: [config]
      operationId: patch_config
      summary: Merge the body into the dynamic configuration. A null value deletes its key
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/DynamicConfigPatch'}
        description: The request needs Content-Length or chunked encoding. Content-Type is ignored.
      responses:
        '200':
          description: The configuration after the merge
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DynamicConfig'}
        '400': {$ref: '#/components/responses/Config400'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/ErrorPage409'}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        '502': {$ref: '#/components/responses/Config502'}
        '503': {$ref: '#/components/responses/ErrorPage503'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '413': {$ref: '#/components/responses/Config413'}
    put:
      tags: [config]
      operationId: put_config
      summary: Replace the dynamic configuration
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/DynamicConfigBody'}
        description: The request needs Content-Length or chunked encoding. Content-Type is ignored.
      responses:
        '200':
          description: 'The new configuration, as it was sent'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DynamicConfig'}
        '400': {$ref: '#/components/responses/Config400'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        '502': {$ref: '#/components/responses/Config502'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '413': {$ref: '#/components/responses/Config413'}
        '503': {$ref: '#/components/responses/StoreUnavailable'}
    x-501-methods: [DELETE, POST]
  /metrics:
    get:
      tags: [read]
      operationId: get_metrics
      summary: Prometheus metrics
      parameters: []
      security:
      - {}
      x-metrics: [patroni_version, patroni_postgres_running, patroni_postmaster_start_time, patroni_primary, patroni_xlog_location,
        patroni_standby_leader, patroni_replica, patroni_sync_standby, patroni_quorum_standby, patroni_xlog_received_location,
        patroni_xlog_replayed_location, patroni_xlog_replayed_timestamp, patroni_xlog_paused, patroni_postgres_streaming,
        patroni_postgres_in_archive_recovery, patroni_postgres_server_version, patroni_cluster_unlocked, patroni_failsafe_mode_is_active,
        patroni_failsafe_mode_enabled, patroni_failsafe_member, patroni_postgres_timeline, patroni_dcs_last_seen, patroni_pending_restart,
        patroni_is_paused, patroni_postgres_state, patroni_failover_priority]
      responses:
        '200':
          description: The metrics in Prometheus's text format. Some are present only while PostgreSQL answers
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/plain:
              schema: {type: string}
              example: '# HELP patroni_version The version that this agent reports, with two digits for each part, so that 4.1.4 is 040104.

                # TYPE patroni_version gauge

                patroni_version{scope="demo",name="n1"} 040104

                '
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_metrics
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_metrics
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /failsafe:
    get:
      tags: [peer]
      operationId: get_failsafe
      summary: 'List the members of the `failsafe` key, as this member last read it from the DCS'
      parameters: []
      security:
      - {}
      responses:
        '200':
          description: 'The REST address of each member, by name'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/FailsafeTopology'}
        '502': {$ref: '#/components/responses/ErrorPage502'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [peer]
      operationId: head_failsafe
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '502': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [peer]
      operationId: options_failsafe
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '502': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    post:
      tags: [peer]
      operationId: post_failsafe
      summary: A primary that cannot reach the DCS asks for this member's consent to keep running
      x-allowlist-members: false
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/FailsafePing'}
        description: The request needs Content-Length or chunked encoding. Content-Type is ignored.
      responses:
        '200':
          description: This member consents
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
            lsn:
              description: 'The last known WAL position that this member has received or replayed, in bytes. Absent if it is unknown'
              schema: {type: integer}
          content:
            text/html:
              schema:
                type: string
                enum: [Accepted]
        '400':
          description: The body is not an acceptable JSON object (error page), or keys are missing in it
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html;charset=utf-8:
              schema: {$ref: '#/components/schemas/ErrorPage'}
            text/html:
              schema: {type: string, pattern: '^missing in the body: '}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        '500':
          description: This member runs as primary
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Running as a leader]
            text/html;charset=utf-8:
              schema: {$ref: '#/components/schemas/ErrorPage'}
        '409':
          description: The sender has shut down since
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string, enum: [The outage has ended]}
        '502': {$ref: '#/components/responses/ErrorPage502'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '413': {$ref: '#/components/responses/ErrorPage413'}
    delete:
      tags: [peer]
      operationId: delete_failsafe
      summary: That primary has shut down, and ends the consent
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name, outage]
              properties:
                name: {type: string}
                outage: {type: integer}
      responses:
        '200':
          description: Released
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string, enum: [Released]}
        '400':
          description: The body is invalid
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html;charset=utf-8:
              schema: {$ref: '#/components/schemas/ErrorPage'}
            text/html:
              schema: {type: string, pattern: '^expected in the body: '}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409':
          description: Another promise holds
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string, enum: [Another promise holds]}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        '413': {$ref: '#/components/responses/ErrorPage413'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [PATCH, PUT]
  /reload:
    get:
      tags: [unrouted]
      operationId: get_reload
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_reload
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_reload
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_reload
      summary: Reload the local configuration file in the next HA cycle
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      responses:
        '202':
          description: Accepted
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [reload scheduled]
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /restart:
    get:
      tags: [unrouted]
      operationId: get_restart
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_restart
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_restart
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_restart
      summary: Restart PostgreSQL now, or schedule a restart
      parameters:
      - name: for
        in: query
        description: Names the operation that this restart belongs to. Only the journal uses it
        schema: {type: string, enum: [restore, failed-restore]}
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RestartRequest'}
        description: 'The body is optional, and counts as empty without Content-Length or chunked encoding. Content-Type is ignored.'
      responses:
        '200':
          description: PostgreSQL has restarted
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [restarted successfully]
        '202':
          description: Scheduled
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Restart scheduled]
        '400':
          description: Unparsable body (error page), invalid filter, missing time zone, or unexpected failure
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                oneOf:
                - type: string
                  enum: [Timezone information is mandatory for the scheduled restart, 'PostgreSQL role should be either primary,
                      standby_leader, or replica', Timeout should be a positive number of seconds, restart failed]
                - {type: string, pattern: '^Invalid PostgreSQL version: .+'}
                - {type: string, pattern: '^Invalid PostgreSQL version format: X\.Y or X\.Y\.Z is accepted: .+'}
                - {type: string, pattern: '^Unknown filter for the scheduled restart: .+'}
            text/html;charset=utf-8:
              schema: {$ref: '#/components/schemas/ErrorPage'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409':
          description: A restart is already scheduled
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Another restart is already scheduled]
        '422':
          description: The scheduled time is invalid
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Cannot schedule restart in the past, 'Unable to parse scheduled timestamp. It should be in an unambiguous
                    format, e.g. ISO 8601']
        '500':
          description: 'The cluster is paused, so a restart cannot be scheduled'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Can't schedule restart in the paused state]
            text/html;charset=utf-8:
              schema: {$ref: '#/components/schemas/ErrorPage'}
        '503':
          description: 'The restart was not carried out, or failed'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                oneOf:
                - type: string
                  enum: [restart conditions are not satisfied, postgres is still starting, restart failed]
                - {$ref: '#/components/schemas/AlreadyInProgress'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '413': {$ref: '#/components/responses/ErrorPage413'}
    delete:
      tags: [action]
      operationId: delete_restart
      summary: Drop the scheduled restart
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      responses:
        '200':
          description: The schedule is cancelled
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [scheduled restart deleted]
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: Nothing is scheduled
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [no restarts are scheduled]
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [PATCH, PUT]
  /reinitialize:
    get:
      tags: [unrouted]
      operationId: get_reinitialize
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_reinitialize
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_reinitialize
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_reinitialize
      summary: Rebuild this replica from scratch
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ReinitializeRequest'}
        description: 'The body is optional, and counts as empty without Content-Length or chunked encoding. Content-Type is ignored.'
      responses:
        '200':
          description: Started in the background
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [reinitialize started]
        '400': {$ref: '#/components/responses/ErrorPage400'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '503':
          description: Refused
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                oneOf:
                - type: string
                  enum: ['Cluster has no leader, can not reinitialize', 'I am the leader, can not reinitialize']
                - {$ref: '#/components/schemas/AlreadyInProgress'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '413': {$ref: '#/components/responses/ErrorPage413'}
    x-501-methods: [DELETE, PATCH, PUT]
  /switchover:
    get:
      tags: [unrouted]
      operationId: get_switchover
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_switchover
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_switchover
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_switchover
      summary: Hand the leader role over, now or at a given time
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SwitchoverRequest'}
        description: The request needs Content-Length or chunked encoding. Content-Type is ignored.
      responses:
        '200':
          description: Another member took over
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                oneOf:
                - {type: string, pattern: ^Successfully switched over to ".+"$}
                - {type: string, pattern: ^Switched over to ".+" instead of ".+"$}
        '202':
          description: Scheduled
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Switchover scheduled]
        '400':
          description: Refused, or unparsable body (error page)
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Switchover could be performed only from a specific leader, Can't schedule switchover in the paused
                    state, Timezone information is mandatory for the scheduled switchover, Switchover is possible only to
                    a specific candidate in a paused state, Switchover target and source are the same]
            text/html;charset=utf-8:
              schema: {$ref: '#/components/schemas/ErrorPage'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        '412':
          description: Not possible at the moment
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [leader name does not match, candidate name does not match with sync_standby, candidate does not exists,
                  'switchover is not possible: can not find sync_standby', 'switchover is not possible: cluster does not have
                    members except leader', 'switchover is not possible: no good candidates have been found']
        '422':
          description: The scheduled time is invalid
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Cannot schedule switchover in the past, 'Unable to parse scheduled timestamp. It should be in an unambiguous
                    format, e.g. ISO 8601']
        '503':
          description: 'The request could not be written to the DCS, the change of leader failed, or it did not end in time'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                oneOf:
                - type: string
                  enum: [failed to write failover key into DCS, Switchover failed]
                - {type: string, pattern: '^Switchover status unknown after [0-9]+ seconds; operation may still be in progress$'}
                - {const: DCS is not accessible}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '413': {$ref: '#/components/responses/ErrorPage413'}
    delete:
      tags: [action]
      operationId: delete_switchover
      summary: Drop the scheduled switchover
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      responses:
        '200':
          description: The schedule is cancelled
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [scheduled switchover deleted]
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: Nothing is scheduled
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [no switchover is scheduled]
        '409': {$ref: '#/components/responses/ErrorPage409'}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '503': {$ref: '#/components/responses/StoreUnavailable'}
    x-501-methods: [PATCH, PUT]
  /failover:
    get:
      tags: [unrouted]
      operationId: get_failover
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_failover
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_failover
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_failover
      summary: 'Promote the named member. If the body has `leader`, the request is treated as a switchover after the first checks'
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/FailoverRequest'}
        description: The request needs Content-Length or chunked encoding. Content-Type is ignored.
      responses:
        '200':
          description: Another member took over
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                oneOf:
                - {type: string, pattern: ^Successfully failed over to ".+"$}
                - {type: string, pattern: ^Failed over to ".+" instead of ".+"$}
        '400':
          description: Refused, or unparsable body (error page)
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [Failover could be performed only to a specific candidate, Failover can't be scheduled, Switchover target
                    and source are the same]
            text/html;charset=utf-8:
              schema: {$ref: '#/components/schemas/ErrorPage'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        '412':
          description: Not possible at the moment
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [leader name does not match, candidate name does not match with sync_standby, candidate does not exists,
                  'failover is not possible: can not find sync_standby', 'failover is not possible: cluster does not have
                    members except leader', 'failover is not possible: no good candidates have been found']
        '503':
          description: 'The request could not be written to the DCS, the change of leader failed, or it did not end in time'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                oneOf:
                - type: string
                  enum: [failed to write failover key into DCS, Failover failed]
                - {type: string, pattern: '^Failover status unknown after [0-9]+ seconds; operation may still be in progress$'}
                - {const: DCS is not accessible}
        default: {$ref: '#/components/responses/ErrorPage500'}
        '413': {$ref: '#/components/responses/ErrorPage413'}
    x-501-methods: [DELETE, PATCH, PUT]
  /citus:
    get:
      tags: [unrouted]
      operationId: get_citus
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_citus
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_citus
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [peer]
      operationId: post_citus
      summary: The leader of a Citus worker group notifies the coordinator's leader of a role change
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/WorkerEvent'}
      responses:
        '200':
          description: 'The event is recorded, or does not concern this member. After `before_demote`, queries to that group wait'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string, enum: [OK]}
        '400': {$ref: '#/components/responses/BadRouting'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /mpp:
    get:
      tags: [unrouted]
      operationId: get_mpp
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_mpp
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_mpp
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [peer]
      operationId: post_mpp
      summary: The same as `/citus`
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/WorkerEvent'}
      responses:
        '200':
          description: 'The event is recorded, or does not concern this member. After `before_demote`, queries to that group wait'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string, enum: [OK]}
        '400': {$ref: '#/components/responses/BadRouting'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /sigterm:
    get:
      tags: [unrouted]
      operationId: get_sigterm
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_sigterm
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_sigterm
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_sigterm
      summary: Answer 202 and do nothing. The path exists for compatibility with Patroni
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      - basicAuth: []
        mutualTLS: []
      responses:
        '202':
          description: Accepted
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema:
                type: string
                enum: [shutdown scheduled]
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /journal:
    get:
      tags: [read]
      operationId: get_journal
      summary: 'Return the newest records of this member''s journal, oldest first. They say what each HA cycle did, and why'
      parameters:
      - name: since
        in: query
        required: false
        description: Only records that ended at this time or later; milliseconds since 1970, or ISO 8601
        schema: {type: string}
      - name: before
        in: query
        required: false
        description: 'Only records with a lower number. Use it to get the previous page when the answer has `earlier: true`'
        schema: {type: integer, minimum: 1}
      - name: limit
        in: query
        required: false
        description: 'The most records to return, counted from the newest. The answer has fewer if they are long'
        schema: {type: integer, minimum: 1, maximum: 1000, default: 200}
      security:
      - {}
      responses:
        '200':
          description: The records that are still kept
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Journal'}
        '400':
          description: '`since` is not a time, or `before` or `limit` is not a number'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_journal
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '400': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_journal
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '400': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /activity:
    get:
      tags: [read]
      operationId: get_activity
      summary: Return the load of a host and the sessions of its PostgreSQL. The agent collects them only on request
      parameters:
      - name: member
        in: query
        required: false
        description: The member to ask. The default is this one
        schema: {type: string}
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: The activity. It omits the query texts unless the REST API requires a password or client certificates
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Activity'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: There is no such member
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '504':
          description: That member does not answer
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_activity
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_activity
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /checkup:
    get:
      tags: [read]
      operationId: get_checkup
      summary: 'Collect this member''s facts for `matriarchctl doctor`. The agent logs in to every database, which can take up to two minutes'
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: 'The facts. Their fields may change between releases, so use `matriarchctl doctor --json` in scripts'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema:
                type: object
                required: [checkup]
                properties:
                  checkup:
                    type: [object, 'null']
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_checkup
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_checkup
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /rehearsal:
    get:
      tags: [unrouted]
      operationId: get_rehearsal
      summary: No such read endpoint; falls through to the health-check handler
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_rehearsal
      summary: Falls through to the health-check handler, which matches no condition for this path
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_rehearsal
      summary: Falls through to the health-check handler, which matches no condition for this path
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_rehearsal
      summary: This member tries a new replication login to each possible leader now, which takes at most a few seconds
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      parameters:
      - name: member
        in: query
        description: Tries only the login to this member
        schema: {type: string}
      responses:
        '200':
          description: The results
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema:
                type: object
                required: [replication_logins]
                properties:
                  replication_logins: {type: array, items: {$ref: '#/components/schemas/ReplicationLogin'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /warm:
    get:
      tags: [read]
      operationId: get_warm
      summary: The blocks in this primary's `shared_buffers`, for standbys with `warm_standbys`
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      parameters:
      - name: urgent
        in: query
        description: With `true` the list is renewed sooner, for a switchover
        schema: {type: string}
      responses:
        '200':
          description: The list, in a format for other members only
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {type: object}
        '409':
          description: 'There is no list, and the body says why'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_warm
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_warm
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    post:
      tags: [action]
      operationId: post_warm
      summary: This standby reads the primary's hot blocks that it lacks, for at most 5 seconds
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: The share of the hot blocks that it has read, and what keeps it from reading all
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema:
                type: object
                required: [ratio, obstacle]
                properties:
                  ratio: {type: [number, 'null']}
                  obstacle: {type: [string, 'null']}
        '409':
          description: This member is not warmed
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /dashboard:
    get:
      tags: [read]
      operationId: get_dashboard
      summary: 'The web dashboard. It shows whether clients can write, what to do, which member could take over, and what has happened'
      security:
      - {}
      responses:
        '200':
          description: One HTML document that needs nothing from outside, compressed with gzip
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html;charset=utf-8:
              schema: {type: string, format: binary}
        '503':
          description: The page is not installed
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_dashboard
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_dashboard
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    post:
      tags: [action]
      operationId: post_dashboard
      summary: Forwards a request to one member, through any member
      parameters:
      - name: member
        in: query
        required: true
        schema: {type: string}
      - name: action
        in: query
        required: true
        schema: {type: string, enum: [restart, cancel-restart, reinitialize, reload]}
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      requestBody:
        required: false
        description: The body that the member expects for this action
        content:
          application/json:
            schema: {type: object}
      responses:
        '400': {$ref: '#/components/responses/ErrorPage400'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default:
          description: 'The answer of that member. The status is 404 if no member has this name, and 504 if it does not answer'
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
    x-501-methods: [DELETE, PATCH, PUT]
  /dashboard/state:
    get:
      tags: [read]
      operationId: get_dashboard_state
      summary: The whole cluster as this member sees it, also while the DCS is down; refreshed at most once a second
      parameters:
      - name: live
        in: query
        required: false
        description: 'With 1, the answer streams the state once a second for up to five minutes, one line each. An empty line means that the state is unknown'
        schema: {type: string, enum: ['1']}
      security:
      - {}
      responses:
        '200':
          description: 'The state of the cluster, with its problems and the forecast for a failover'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterState'}
            application/x-ndjson:
              schema: {type: string}
        '503':
          description: 'This member has not read the DCS yet, or 16 clients already stream the state. In that case, ask without `live`'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_dashboard_state
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_dashboard_state
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '503': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /dashboard/member:
    get:
      tags: [read]
      operationId: get_dashboard_member
      summary: 'Return the status of this member, with the details that the dashboard needs'
      security:
      - {}
      responses:
        '200':
          description: As `GET /patroni`, with a part `dashboard`
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MemberReport'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_dashboard_member
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_dashboard_member
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /dashboard/history:
    get:
      tags: [read]
      operationId: get_dashboard_history
      summary: WAL rate and replication lag of the last 24 hours, as one member measured them
      parameters:
      - name: member
        in: query
        required: false
        description: The member to ask. The default is this one
        schema: {type: string}
      - name: since
        in: query
        required: false
        description: Only samples after this time, in milliseconds since 1970
        schema: {type: string}
      security:
      - {}
      responses:
        '200':
          description: One sample per HA cycle; those before the newest 400 are merged
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WalHistory'}
        '400':
          description: '`since` is not a number'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '404':
          description: There is no such member
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '504':
          description: That member does not answer
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_dashboard_history
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_dashboard_history
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /dashboard/journal:
    get:
      tags: [read]
      operationId: get_dashboard_journal
      summary: 'Return the journal of any member, through this one'
      parameters:
      - name: member
        in: query
        required: false
        description: The member to ask. The default is this one
        schema: {type: string}
      - name: since
        in: query
        required: false
        description: Milliseconds since 1970
        schema: {type: string}
      - name: before
        in: query
        required: false
        schema: {type: integer, minimum: 1}
      - name: limit
        in: query
        required: false
        schema: {type: integer, minimum: 1, maximum: 1000}
      security:
      - {}
      responses:
        '200':
          description: As `GET /journal` of that member
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Journal'}
        '400':
          description: '`since` is not a time, or `before` or `limit` is not a number'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '404':
          description: There is no such member
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '504':
          description: That member does not answer
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_dashboard_journal
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '400': {description: 'The code of GET. No headers, no body.'}
        '404': {description: 'The code of GET. No headers, no body.'}
        '504': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_dashboard_journal
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        '400': {description: 'The code of GET. No headers, no body.'}
        '404': {description: 'The code of GET. No headers, no body.'}
        '504': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /backups:
    get:
      tags: [read]
      operationId: get_backups
      summary: 'List the backups in the repository, the next ones that are due, and the result of the last attempt. Ask the leader'
      security:
      - {}
      responses:
        '200':
          description: 'The backups, as far as this member knows them'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Backups'}
        '404':
          description: The dynamic configuration has no section `backup`
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_backups
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_backups
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        default: {description: 'The code of GET. No headers, no body.'}
    post:
      tags: [action]
      operationId: post_backups
      summary: 'Begin a backup or a restore test, or wait until all WAL written so far is archived'
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/BackupOrder'}
      responses:
        '200':
          description: All WAL written before the request is archived
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '202':
          description: The backup or restore test has begun
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '400':
          description: The request names an unknown kind of work
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: The dynamic configuration has no section `backup`
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '503':
          description: 'This member cannot do that work, or cannot do it now. The body says why'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /routing:
    get:
      tags: [action]
      operationId: get_routing
      summary: 'Tell `matriarch router` where clients can write. Before a planned stop, the primary waits for the routers that use this request'
      parameters:
      - name: router
        in: query
        required: true
        description: The name by which this router is known
        schema: {type: string, minLength: 1, maxLength: 64}
      - name: scope
        in: query
        required: false
        description: The cluster that this router is for. A member of another one answers at once and does not wait for it
        schema: {type: string}
      - name: since
        in: query
        required: false
        description: '`seq` of the last answer: the next one comes when something has changed, or after `wait`'
        schema: {type: string}
      - name: wait
        in: query
        required: false
        description: 'The longest time to wait for a change, in seconds'
        schema: {type: integer, minimum: 0, maximum: 50, default: 0}
      - name: pooler
        in: query
        required: false
        description: '`failing`: the router cannot control one of its poolers, or open one of its ports. The primary reports that as a problem'
        schema: {type: string}
      - name: leaving
        in: query
        required: false
        description: '`true`: the router is being removed on purpose, so the primary reports no problem when it has gone'
        schema: {type: string}
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: 'The routing state, as far as this member knows it'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Routing'}
        '400': {$ref: '#/components/responses/BadRouting'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [action]
      operationId: head_routing
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      responses:
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [action]
      operationId: options_routing
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      responses:
        default: {description: 'The code of GET. No headers, no body.'}
    post:
      tags: [action]
      operationId: post_routing
      summary: 'A router reports whether its pooler holds its clients, or that they have arrived here after an upgrade'
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
              - {$ref: '#/components/schemas/HoldAnswer'}
              - {$ref: '#/components/schemas/Arrival'}
      responses:
        '200':
          description: The report is recorded
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string, enum: [noted]}
        '400': {$ref: '#/components/responses/BadRouting'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: That handover is over
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /routing-status:
    get:
      tags: [action]
      operationId: get_routing_status
      summary: The answer of `GET /routing` at once, for a router whose credentials are refused; no primary waits for the caller
      security:
      - {}
      responses:
        '200':
          description: 'The routing state, as far as this member knows it'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Routing'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [action]
      operationId: head_routing_status
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [action]
      operationId: options_routing_status
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        default: {description: 'The code of GET. No headers, no body.'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /peer-lease:
    get:
      tags: [unrouted]
      operationId: get_peer_lease
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_peer_lease
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_peer_lease
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_peer_lease
      summary: One message of fast failover, from one member to another
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [kind]
              properties:
                kind: {type: string, enum: [enroll, heartbeat, release, consent, revoked, leaving]}
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: 'The request is granted, and the body is the voter''s ticket'
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '400':
          description: The message is malformed
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '409':
          description: 'The request is refused, and the body says why'
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /backup-storage:
    get:
      tags: [read]
      operationId: get_backup_storage
      summary: The repository settings that `matriarchctl backups --setup` has installed on this member
      parameters:
      - name: id
        in: query
        description: For other members. With the value of `backup.storage_id`, the answer is the whole settings, secrets included. Those are sent only with authentication, over TLS or loopback
        schema: {type: string}
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: Without `id`, no secret is included
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema:
                type: object
                properties:
                  storage_id: {type: [string, 'null']}
                  location: {type: [string, 'null']}
                  problem: {type: [string, 'null']}
                  archive_mode: {type: [string, 'null']}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409':
          description: The member does not have the settings with that ID, or does not send them
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_backup_storage
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_backup_storage
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    post:
      tags: [action]
      operationId: post_backup_storage
      summary: One step of the check that `matriarchctl backups --setup` makes on each member. It changes no configuration
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [step, storage, config_dir]
              properties:
                step: {type: string, enum: [check, compare, clean, create, offer]}
                storage: {type: object, description: The repository and its secrets}
                config_dir: {type: string}
                members: {type: array, items: {type: string}}
      responses:
        '200':
          description: The step has passed
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema: {type: object}
        '400':
          description: The body is not a JSON object
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409':
          description: Refused, with the reason
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /certificates:
    get:
      tags: [read]
      operationId: get_certificates
      summary: The certificate of this member and the CAs that it trusts, in PEM format
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: No key is included
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema:
                type: object
                required: [certificate, authorities]
                properties:
                  certificate: {type: string}
                  authorities: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409':
          description: The member's servers do not share one certificate, key and CA file, or these cannot be read
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_certificates
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    options:
      tags: [read]
      operationId: options_certificates
      summary: Return only the status code of GET
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200': {description: 'The code of GET. No headers, no body.'}
        default: {description: 'The code of GET. No headers, no body.'}
    post:
      tags: [action]
      operationId: post_certificates
      summary: Replace either the certificate of this member, for the key that it has, or the CAs that it trusts, and reload
      security:
      - basicAuth: []
      - mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              minProperties: 1
              maxProperties: 1
              additionalProperties: false
              properties:
                certificate: {type: string, description: In PEM format}
                authorities: {type: string, description: In PEM format}
      responses:
        '200':
          description: The member has reloaded with the new file
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '400':
          description: 'The body has neither a certificate nor CAs, or has both'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409':
          description: Refused with the reason, for example because the member's servers would not work with it; or the reload has not ended in 30 s
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /bootstrap:
    get:
      tags: [unrouted]
      operationId: get_bootstrap
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_bootstrap
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_bootstrap
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_bootstrap
      summary: Create a new, empty cluster on this member although Raft partners or bootstrap.members are absent
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: The bootstrap has begun
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '503':
          description: Refused, with the reason; for example the cluster exists, or a member shows data
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /superuser-password:
    get:
      tags: [unrouted]
      operationId: get_superuser_password
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_superuser_password
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_superuser_password
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_superuser_password
      summary: Give the superuser its configured password
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: Done
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '503':
          description: Failed, not the leader, paused, or no authentication is configured
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /rejoin-check:
    get:
      tags: [unrouted]
      operationId: get_rejoin_check
      summary: No such read endpoint; falls through to the health-check handler
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_rejoin_check
      summary: Falls through to the health-check handler, which matches no condition for this path
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_rejoin_check
      summary: Falls through to the health-check handler, which matches no condition for this path
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_rejoin_check
      summary: For `matriarchctl demote-cluster --rejoin`, whether this member has the binaries and the disk space to copy a partner of another major version. It changes nothing
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [major, bytes]
              properties:
                major: {type: integer, description: The partner's major version}
                bin_dir: {type: [string, 'null'], description: Where the partner has its binaries}
                bytes: {type: number, description: The size of the partner's databases}
      responses:
        '200':
          description: The obstacles. The list is empty if there are none
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/json:
              schema:
                type: object
                required: [obstacles]
                properties:
                  obstacles: {type: array, items: {type: string}}
        '400':
          description: The body is not as described
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '411': {$ref: '#/components/responses/ErrorPage411'}
        '503':
          description: This agent takes no part in upgrades
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [PUT, PATCH, DELETE]
  /upgrade:
    get:
      tags: [unrouted]
      operationId: get_upgrade
      summary: 'This path has no GET of its own, so the request is treated as a health check'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_upgrade
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_upgrade
      summary: 'The request is treated as a health check, which always fails for this path'
      security:
      - {}
      responses:
        '503': {$ref: '#/components/responses/Bare503'}
    post:
      tags: [action]
      operationId: post_upgrade
      summary: 'Admit or refuse clients, as the upgrade''s record in the DCS now requires. The answer comes when that is in effect'
      parameters:
      - name: routers
        in: query
        required: false
        description: Names, separated by commas. The answer is 503 unless these routers lead their clients here within 6 seconds
        schema: {type: string}
      security:
      - {}
      - basicAuth: []
      - mutualTLS: []
      responses:
        '200':
          description: This cluster matches the record
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '503':
          description: 'This cluster does not match the record, and the body says why'
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ErrorPage500'}
    x-501-methods: [DELETE, PATCH, PUT]
  /openapi.yaml:
    get:
      tags: [read]
      operationId: get_description
      summary: This document
      security:
      - {}
      responses:
        '200':
          description: OpenAPI 3.1
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            application/yaml:
              schema: {type: string}
        '503':
          description: The file is not installed
          headers:
            Server: {$ref: '#/components/headers/Server'}
            Date: {$ref: '#/components/headers/Date'}
          content:
            text/html:
              schema: {const: the description of this API is not installed}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [read]
      operationId: head_description
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [read]
      operationId: options_description
      summary: Return only the status code of GET
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    x-501-methods: [DELETE, PATCH, POST, PUT]
  /{path}:
    parameters:
    - name: path
      in: path
      required: true
      schema: {type: string}
    get:
      tags: [unrouted]
      operationId: get_unrouted
      summary: 'An unknown path is a health check. It counts as a known one if it contains that name, such as primary or replica, and otherwise gets 503'
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/StatusOk'}
        '503': {$ref: '#/components/responses/StatusNotOk'}
        default: {$ref: '#/components/responses/ErrorPage500'}
    head:
      tags: [unrouted]
      operationId: head_unrouted
      summary: As GET, status only
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    options:
      tags: [unrouted]
      operationId: options_unrouted
      summary: As GET, status only
      security:
      - {}
      responses:
        '200': {$ref: '#/components/responses/Bare200'}
        '503': {$ref: '#/components/responses/Bare503'}
    patch:
      tags: [unrouted]
      operationId: patch_unrouted
      summary: The first segment of the path has no handler for this method
      security:
      - {}
      responses:
        '501': {$ref: '#/components/responses/ErrorPage501'}
    put:
      tags: [unrouted]
      operationId: put_unrouted
      summary: The first segment of the path has no handler for this method
      security:
      - {}
      responses:
        '501': {$ref: '#/components/responses/ErrorPage501'}
    post:
      tags: [unrouted]
      operationId: post_unrouted
      summary: The first segment of the path has no handler for this method
      security:
      - {}
      responses:
        '501': {$ref: '#/components/responses/ErrorPage501'}
    delete:
      tags: [unrouted]
      operationId: delete_unrouted
      summary: The first segment of the path has no handler for this method
      security:
      - {}
      responses:
        '501': {$ref: '#/components/responses/ErrorPage501'}
components:
  securitySchemes:
    basicAuth: {type: http, scheme: basic, description: restapi.authentication}
    mutualTLS: {type: mutualTLS, description: restapi.verify_client optional or required; required also applies to safe endpoints
        at the TLS layer}
  headers:
    Server:
      description: restapi.server_tokens
      schema: {type: string}
    Date:
      schema: {type: string}
  parameters:
    writable:
      name: writable
      in: query
      required: false
      description: 'If present, a primary must also accept writes: 503 during a promotion or a stall'
      schema: {type: string}
    lag:
      name: lag
      in: query
      required: false
      description: 'The highest replay lag that passes, in bytes or with the unit B, kB, MB, GB or TB. If it is absent or invalid, any lag passes'
      schema: {type: string}
      examples:
        bytes: {value: '1048576'}
        unit: {value: 10MB}
    readinessLag:
      name: lag
      in: query
      required: false
      description: 'The highest lag that passes. If it is absent or invalid, `maximum_lag_on_failover` applies'
      schema: {type: string}
    replicationState:
      name: replication_state
      in: query
      required: false
      description: The member passes only if its `replication_state` has this value
      schema: {type: string}
      examples:
        streaming: {value: streaming}
    tagFilter:
      name: tags
      in: query
      required: false
      style: form
      explode: true
      description: 'The member passes only if it has each tag that a parameter `tag_<name>=<text>` names, with that value'
      schema:
        type: object
        patternProperties:
          ^tag_: {type: string, minLength: 1}
        additionalProperties: false
    mode:
      name: mode
      in: query
      required: false
      description: 'With `write`, the lag is measured at the received position, and otherwise at the replayed one'
      schema:
        type: string
        enum: [apply, write]
        default: apply
  responses:
    Bare200: {description: 'Condition satisfied. Status line only, no headers, no body.'}
    Bare503: {description: 'Condition not satisfied. Status line only, no headers, no body.'}
    StatusOk:
      description: Condition satisfied; status of the member
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/MemberStatus'}
    StatusNotOk:
      description: Condition not satisfied; status of the member
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/MemberStatus'}
    BadRouting:
      description: A parameter or a key of the body is missing or wrong
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
      content:
        text/html:
          schema: {type: string}
    Unauthorized:
      description: Missing or wrong basic credentials
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        WWW-Authenticate:
          schema: {const: Basic realm="Patroni"}
      content:
        text/html:
          schema:
            type: string
            enum: [no auth header received, not authenticated]
    Forbidden:
      description: Source address not allowed, client certificate missing, sent by a web page of another site, or a change that could run a command while the API has no protection
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
      content:
        text/html:
          schema:
            type: string
            enum:
            - Access is denied
            - client certificate required
            - this was sent by a web page of another site, which may not do it
    ErrorPage400:
      description: Body is not an acceptable JSON object
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        Connection:
          schema: {const: close}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
    ErrorPage409:
      description: Another client has changed the key in the DCS meanwhile. Repeat the request
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        Connection:
          schema: {const: close}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
    ErrorPage411:
      description: The request has neither Content-Length nor chunked encoding
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        Connection:
          schema: {const: close}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
    ErrorPage501:
      description: Unsupported method; the page contains the text 'Server does not support this operation'
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        Connection:
          schema: {const: close}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
    ErrorPage502:
      description: 'The DCS lacks the key, the feature is off, or the write failed'
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        Connection:
          schema: {const: close}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
    ErrorPage503:
      description: Dynamic configuration missing in the DCS, or the DCS did not answer
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        Connection:
          schema: {const: close}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
        text/html:
          schema: {const: DCS is not accessible}
    ErrorPage413:
      description: The body is larger than 2 MiB
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        Connection:
          schema: {const: close}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
    ErrorPage500:
      description: An unexpected failure, with its reason in the log of the member
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
        Connection:
          schema: {const: close}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
    Config400:
      description: 'The body is not a JSON object, would store `<hidden>`, or has an invalid value for one of Matriarch''s own settings'
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
        text/html:
          schema: {type: string}
    Config413:
      description: The body is larger than 2 MiB, or the DCS rejects the document as too large
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
        text/html:
          schema: {type: string}
    Config502:
      description: The write failed. If the DCS rejected it, the body has its reason
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
      content:
        text/html;charset=utf-8:
          schema: {$ref: '#/components/schemas/ErrorPage'}
        text/html:
          schema: {type: string}
    StoreUnavailable:
      description: The DCS did not answer within retry_timeout
      headers:
        Server: {$ref: '#/components/headers/Server'}
        Date: {$ref: '#/components/headers/Date'}
      content:
        text/html:
          schema: {const: DCS is not accessible}
  schemas:
    StateWord:
      type: string
      enum: [initializing new cluster, initdb failed, running custom bootstrap script, custom bootstrap failed, creating replica,
        running, starting, starting after custom bootstrap, start failed, restarting, restart failed, stopping, stopped, stop
          failed, crashed, unknown]
      description: 'The position in this list, from 0 to 14, is the value of the metric patroni_postgres_state. The state unknown (-1) occurs only in responses'
    RoleWord:
      type: string
      enum: [primary, replica, standby_leader, demoted, promoted, uninitialized]
    Tags:
      type: object
      additionalProperties: true
      properties:
        clonefrom: {}
        nofailover: {}
        noloadbalance: {}
        nosync: {}
        nostream: {}
        replicatefrom: {type: string}
        failover_priority: {}
        sync_priority: {}
    PendingRestartReason:
      type: object
      additionalProperties:
        type: object
        required: [old_value, new_value]
        properties:
          old_value: {type: string}
          new_value: {type: string}
    ScheduledRestart:
      type: object
      required: [schedule]
      properties:
        schedule: {type: string, description: ISO 8601 with T and offset}
        role: {type: string}
        postgres_version: {type: string}
        timeout: {type: integer}
        restart_pending: {}
        postmaster_start_time:
          type: [string, 'null']
          description: Only in /cluster and in the DCS member key
    ReplicationEntry:
      type: object
      required: [usename, application_name, client_addr, state, sync_state, sync_priority]
      properties:
        usename: {type: [string, 'null']}
        application_name: {type: [string, 'null']}
        client_addr: {type: [string, 'null']}
        state: {type: [string, 'null']}
        sync_state: {type: [string, 'null']}
        sync_priority: {type: [integer, 'null']}
    XlogPrimary:
      type: object
      required: [location]
      properties:
        location: {type: integer, description: Byte position in the WAL, minimum: 0}
    XlogReplica:
      type: object
      required: [received_location, replayed_location, replayed_timestamp, paused]
      properties:
        received_location: {type: [integer, 'null']}
        replayed_location: {type: [integer, 'null']}
        replayed_timestamp: {type: [string, 'null'], description: 'YYYY-MM-DD HH:MM:SS[.ffffff]+HH:MM'}
        paused: {type: boolean}
    MemberStatus:
      type: object
      required: [state, role, dcs_last_seen, patroni]
      properties:
        state: {$ref: '#/components/schemas/StateWord'}
        postmaster_start_time: {type: string, description: 'YYYY-MM-DD HH:MM:SS[.ffffff]+HH:MM'}
        role: {$ref: '#/components/schemas/RoleWord'}
        server_version: {type: integer, examples: [160004, 90624]}
        xlog: {description: Absent when no SQL data is available, oneOf: [{$ref: '#/components/schemas/XlogPrimary'}, {$ref: '#/components/schemas/XlogReplica'}]}
        sync_standby: {const: true}
        quorum_standby: {const: true}
        timeline: {type: [integer, 'null']}
        replication_state: {type: string, enum: [streaming, in archive recovery]}
        replication: {type: array, minItems: 1, items: {$ref: '#/components/schemas/ReplicationEntry'}}
        pause: {const: true}
        cluster_unlocked: {const: true}
        failsafe_mode_is_active: {const: true}
        dcs_last_seen: {type: integer}
        tags: {$ref: '#/components/schemas/Tags'}
        database_system_identifier: {type: string, pattern: '^[0-9]+$'}
        pending_restart: {const: true}
        pending_restart_reason: {$ref: '#/components/schemas/PendingRestartReason'}
        problems: {$ref: '#/components/schemas/Problems'}
        ignored_settings: {type: string, description: 'The settings that have no effect, and where they belong'}
        progress:
          type: object
          description: Present while the server of this member runs and makes no progress (failover-timing.md)
          required: [stalls]
          properties:
            stalls:
              type: array
              description: The most serious first
              items:
                type: object
                required: [cause, for_ms, confirmed, detail]
                properties:
                  cause: {type: string, description: 'disk_stalled, not_responding, login_fails, unreachable, wal_stalled, commits_wait, replay_stuck, crash_loop, connections_full, connections_slow, logins_wait or probe_unavailable. Later versions may add causes'}
                  for_ms: {type: integer, minimum: 0}
                  confirmed: {type: boolean, description: 'A second check has confirmed the stall, or this cause needs none'}
                  detail: {type: string}
                  is_process_halted: {type: boolean}
                  blocker:
                    type: object
                    required: [pid, is_active]
                    properties:
                      pid: {type: integer}
                      is_active: {type: boolean}
            failover:
              type: object
              description: Present on a primary whose stall leads to a failover
              required: [in_ms, blocked_by]
              properties:
                in_ms: {type: [integer, 'null'], description: 'The time until the primary releases the leader lock, or null while that is unknown'}
                blocked_by: {type: [string, 'null'], description: 'disabled, paused, rate_limit, no_candidate or candidate_stalled'}
        heartbeat_silences:
          type: object
          description: The heartbeat silences of the last 24 hours, on a leader with fast failover (failover-timing.md)
          required: [observed_seconds, longest_seconds, smallest_safe_timeout]
          properties:
            observed_seconds: {type: integer}
            longest_seconds: {type: array, description: 'At most five, the longest first', items: {type: number}}
            smallest_safe_timeout: {type: [number, 'null'], description: Null if it would exceed 10}
        patroni:
          type: object
          required: [version, scope, name]
          properties:
            version: {type: string}
            scope: {type: string}
            name: {type: string}
        site: {type: string}
        scheduled_restart: {$ref: '#/components/schemas/ScheduledRestart'}
        watchdog_failed: {const: true}
        lacks_standby: {type: boolean, description: 'Present on a leader whose commits wait, or will after its promotion, until another standby streams from it'}
        vote:
          type: object
          description: What a standby tells the candidates of an election. Absent on a primary and while the server does not answer
          required: [wal_end, follows]
          properties:
            wal_end: {type: [integer, 'null'], description: 'Where the valid WAL on its disk ends, as a byte position; null while that is not proven'}
            follows: {type: [string, 'null'], description: "The name of the new leader, once this standby has stopped confirming the previous primary's WAL"}
            incomplete: {type: boolean, description: Its data directory may lack WAL that it has confirmed; see the problem wal_incomplete}
            replayed:
              type: object
              description: A position that this run of the server has replayed, and the timeline that it was still on afterwards
              required: [location, timeline]
              properties:
                location: {type: integer, minimum: 0}
                timeline: {type: integer}
            heard_timeline: {type: integer, description: 'A timeline that its agent has heard of and the DCS lacks, as after a restore of the DCS'}
            promotion_failed: {type: boolean, description: 'It has given the leader lock up because it could not be promoted, and has seen no primary since'}
            sees_primary: {type: string, description: 'A server that has shown this standby, less than ttl ago, that it is still a primary without the leader lock'}
            replay_waits: {type: boolean, description: 'Its replay is delayed or paused, and until that ends it connects to no new leader'}
        wal_on_disk:
          type: [object, 'null']
          description: The least WAL position of a server that is about to start, or null until the agent has read it. Absent while the server answers, and if it stays stopped without a vote
          required: [location, timeline]
          properties:
            location: {type: integer, description: Byte position in the WAL, minimum: 0}
            timeline: {type: [integer, 'null']}
            measuring: {type: boolean, description: 'The position comes from the control file, and the agent is about to report the real end of the WAL'}
        heard_timeline: {type: integer, description: 'A timeline that the agent has heard of and the DCS lacks, as after a restore of the DCS. While the server answers, it is in vote instead'}
        partner_record: {type: object, description: Only for the other members. What a primary had seen of the partner site when it lost the DCS}
        clone:
          type: object
          description: The progress of the base backup from which this member is being created. Absent at other times
          required: [done_bytes]
          properties:
            done_bytes: {type: integer, minimum: 0}
            total_bytes: {type: integer, description: An estimate; absent where there is none, minimum: 0}
        logger_queue_size: {type: integer, minimum: 3}
        logger_records_lost: {type: integer, minimum: 1}
    Problems:
      type: array
      description: Problems of this member that need manual action; absent if there are none
      items:
        type: object
        required: [code, text]
        properties:
          code:
            type: string
            description: Later releases may add codes
            examples: [access_file_refused, parameter_refused, dynamic_configuration, cannot_log_in, cannot_rewind]
          text: {type: string, description: A description in one line}
          reasons:
            type: array
            items: {type: string}
            description: Causes that need different advice. Only some codes have them, and later releases may add reasons
          subjects:
            type: array
            items: {type: string}
            description: The names that it is about, such as missing libraries
          facts: {type: object, description: What its text is made from. The form may change with any release}
    TopologyMember:
      type: object
      required: [name, role, state, api_url]
      properties:
        name: {type: string}
        role:
          type: string
          enum: [leader, standby_leader, sync_standby, quorum_standby, replica]
        state: {type: string, description: 'A state such as `running`, or `streaming`, `in archive recovery` or empty'}
        api_url:
          type: [string, 'null']
        host: {type: string}
        port: {type: integer}
        timeline: {type: integer}
        pending_restart: {type: boolean}
        pending_restart_reason: {$ref: '#/components/schemas/PendingRestartReason'}
        scheduled_restart: {$ref: '#/components/schemas/ScheduledRestart'}
        tags: {$ref: '#/components/schemas/Tags'}
        site: {type: string}
        problems: {$ref: '#/components/schemas/Problems'}
        unready_slots:
          type: array
          items: {type: string}
          description: Logical slots that it lacks or has not verified
        receive_lag:
          oneOf:
          - {type: integer, minimum: 0}
          - {const: unknown}
        receive_lsn:
          oneOf:
          - {type: string, pattern: '^[0-9A-F]+/[0-9A-F]+$'}
          - {const: unknown}
        replay_lag:
          oneOf:
          - {type: integer, minimum: 0}
          - {const: unknown}
        replay_lsn:
          oneOf:
          - {type: string, pattern: '^[0-9A-F]+/[0-9A-F]+$'}
          - {const: unknown}
        lag:
          oneOf:
          - {type: integer, minimum: 0}
          - {const: unknown}
        lsn:
          oneOf:
          - {type: string, pattern: '^[0-9A-F]+/[0-9A-F]+$'}
          - {const: unknown}
    ClusterTopology:
      type: object
      required: [members, scope]
      properties:
        members:
          type: array
          items: {$ref: '#/components/schemas/TopologyMember'}
        pause: {const: true}
        scheduled_switchover:
          type: object
          required: [at]
          properties:
            at: {type: string, description: ISO 8601 with T and offset}
            from: {type: string}
            to: {type: string}
        scope: {type: string}
    History:
      type: array
      items:
        type: array
        minItems: 3
        maxItems: 5
        prefixItems:
        - {type: integer, description: timeline}
        - {type: integer, description: LSN in bytes}
        - {type: string, description: reason}
        - {type: string, description: ISO time stamp}
        - {type: string, description: new leader}
    Activity:
      type: object
      description: Shares are from 0 to 1, sizes in bytes. Rates count since the previous request, or over half a second if there was none for 10 seconds.
      required: [member, access, host, sessions, processes, devices, unreadable]
      properties:
        member: {type: string}
        access: {type: string, enum: [open, guarded]}
        host:
          type: object
          required: [processors, busy, load, memory, stalled]
          properties:
            processors: {type: integer}
            busy:
              type: [object, 'null']
              description: The shares of the time of all processors
              required: [work, disk, stolen]
              properties:
                work: {type: number}
                disk: {type: number, description: Idle while a process waits for the disk}
                stolen: {type: number, description: Given to other machines of the same host}
            load: {type: array, items: {type: number}}
            memory:
              type: [object, 'null']
              required: [freeBytes, totalBytes]
              properties:
                freeBytes: {type: integer}
                totalBytes: {type: integer}
            stalled:
              type: [object, 'null']
              description: Share of the last 10 seconds in which some process had to wait
              required: [cpu, disk, memory]
              properties:
                cpu: {type: number}
                disk: {type: number}
                memory: {type: number}
        sessions:
          type: [object, 'null']
          description: null where PostgreSQL does not answer
          required: [connections, connectionsMax, active, sessions, background]
          properties:
            connections: {type: integer}
            connectionsMax: {type: integer}
            active: {type: integer}
            sessions:
              type: array
              description: At most 100, the longest transactions first
              items:
                type: object
                required: [pid, database, user, application, client, state, forMs, transactionMs, waitsFor, blockedBy, query, isQueryCut, cpu, memoryBytes, readBytesPerSecond, writtenBytesPerSecond]
                properties:
                  pid: {type: integer}
                  database: {type: string}
                  user: {type: string}
                  application: {type: string}
                  client: {type: string}
                  state: {type: string}
                  forMs: {type: integer}
                  transactionMs: {type: [integer, 'null']}
                  waitsFor: {type: [string, 'null']}
                  blockedBy: {type: array, items: {type: integer}}
                  query: {type: [string, 'null'], description: 'The beginning, with passwords blanked out'}
                  isQueryCut: {type: boolean}
                  cpu: {type: [number, 'null'], description: Share of one processor}
                  memoryBytes: {type: [integer, 'null'], description: Without shared memory}
                  readBytesPerSecond: {type: [integer, 'null'], description: 'From the disk, not from the page cache'}
                  writtenBytesPerSecond: {type: [integer, 'null'], description: 'Page cache that it has dirtied, which may be more than the disk gets'}
            background:
              type: array
              description: Processes without a database, such as the checkpointer
              items:
                type: object
                required: [pid, type, cpu, memoryBytes, readBytesPerSecond, writtenBytesPerSecond]
                properties:
                  pid: {type: integer}
                  type: {type: string}
                  cpu: {type: [number, 'null']}
                  memoryBytes: {type: [integer, 'null']}
                  readBytesPerSecond: {type: [integer, 'null']}
                  writtenBytesPerSecond: {type: [integer, 'null']}
        processes:
          type: [object, 'null']
          description: The processes of a server that does not answer queries
          required: [all, inDiskWait]
          properties:
            all: {type: integer}
            inDiskWait: {type: integer}
        devices:
          type: array
          description: The block devices of the data directory and of pg_wal
          items:
            type: object
            required: [of, name, rates, reason]
            properties:
              of: {type: string, enum: [data, wal]}
              name: {type: [string, 'null']}
              rates:
                type: [object, 'null']
                required: [readBytesPerSecond, writtenBytesPerSecond, requestsPerSecond, waitMs, utilization, inFlight]
                properties:
                  readBytesPerSecond: {type: integer}
                  writtenBytesPerSecond: {type: integer}
                  requestsPerSecond: {type: integer}
                  waitMs: {type: [number, 'null'], description: 'Mean time of a read or write, queueing included'}
                  utilization: {type: number}
                  inFlight: {type: integer}
              reason: {type: [string, 'null'], description: Why there is no name}
        unreadable: {type: array, description: Errors of the files in /proc whose figures are missing, items: {type: string}}
    ClusterState:
      type: object
      description: Positions and sizes are in bytes, and times in milliseconds. `at` counts from 1970
      required: [at, teller, scope, verdict, problems, ifLeaderIsLost, forecasts, members, witnesses, lockOwner, storeHeardMsAgo, settings, recoveryWindow, backups, routers]
      properties:
        at: {type: number}
        teller: {type: string, description: The member whose view this is}
        scope: {type: string}
        verdict:
          type: object
          required: [code, sentence]
          properties:
            code: {type: string, enum: [writable, writable-without-store, follows, commits-wait, not-writable, no-primary, two-primaries, not-known]}
            sentence: {type: string}
        problems:
          type: array
          description: All problems and notices, worst first
          items:
            type: object
            required: [code, reason, severity, member, text, todo, command, ways]
            properties:
              code: {type: string}
              reason: {type: string, description: 'A stable code for the conclusion, or else the same as `code`. More may be added'}
              severity: {type: string, enum: [error, warning, note]}
              member: {type: [string, 'null']}
              text: {type: string}
              todo: {type: string}
              command: {type: [string, 'null']}
              ways:
                type: array
                description: The ways out, in order, those without loss first
                items:
                  type: object
                  required: [action, member, text, command, loses]
                  properties:
                    action: {type: string, description: 'A stable code, such as `start_host`, `failover` or `reinit`. More may be added'}
                    member: {type: [string, 'null'], description: The member to act on}
                    text: {type: string}
                    command: {type: [string, 'null']}
                    loses:
                      type: [object, 'null']
                      description: What this way gives up; null if nothing
                      required: [what, bytes, bound]
                      properties:
                        what: {type: string}
                        bytes: {type: [number, 'null'], description: The WAL of existing commits that is lost; null if unknown}
                        bound: {type: [string, 'null'], description: '`at_least` or `at_most`; null without `bytes`'}
              causedBy:
                type: object
                description: The item that causes this one
                required: [code, member]
                properties:
                  code: {type: string}
                  member: {type: [string, 'null']}
              consequences:
                type: array
                description: Summaries of the items that this one causes
                items:
                  type: object
                  required: [code, reason, severity, member, text, todo, command, ways]
                  properties:
                    code: {type: string}
                    reason: {type: string}
                    severity: {type: string, enum: [error, warning, note]}
                    member: {type: [string, 'null']}
                    text: {type: string}
                    todo: {type: string}
                    command: {type: [string, 'null']}
                    ways: {type: array, description: As above; empty unless a way ends the outage while the cause lasts, items: {type: object}}
        ifLeaderIsLost: {type: [string, 'null']}
        fastFailover: {type: string, description: 'While fast failover is armed: its timeout, its voters and the heartbeat statistics, for people'}
        forecasts:
          type: array
          description: What the loss of each member and witness would mean now
          items:
            type: object
            required: [host, leaders, writes, because, provided, lostBytes]
            properties:
              host: {type: string, description: A member's name or a witness's Raft address}
              leaders: {type: array, description: The members of which one would become the leader, items: {type: string}}
              writes: {type: string, enum: [continue, stop, unknown]}
              because: {type: [string, 'null'], description: Why writes would stop or why that is unknown}
              provided: {type: [string, 'null'], description: A condition for continued writes that the agent cannot check}
              lostBytes: {type: [number, 'null'], description: The most WAL of acknowledged commits that would be lost; null if unknown}
        rehearsal:
          type: object
          description: Whether the members' last new replication logins to each possible leader worked. Absent without a leader or a second running member
          required: [result, ageMs, text]
          properties:
            result: {type: string, enum: [passed, failed, unknown]}
            ageMs: {type: [number, 'null'], description: The age of the oldest login that decides the result; null if that is unknown}
            text: {type: string}
        lacksFailover: {type: boolean, description: 'The loss of the leader would stop writes, and expect_redundancy is not false'}
        members:
          type: array
          items:
            type: object
            required: [name, isLeader, role, state, answers, takeover]
            properties:
              name: {type: string}
              isLeader: {type: boolean}
              role: {type: string}
              state: {type: string}
              answers: {type: boolean}
              takeover:
                type: [object, 'null']
                required: [can, words]
                properties:
                  can: {type: boolean, description: It could become the leader}
                  words: {type: string}
                  onlyBySwitchover: {type: boolean, description: Writes would stop if the leader's host were lost}
                  reservation: {type: string, description: 'Why only a switchover works, or which logical slots it lacks'}
                  unknown: {type: string, description: Why `can` is only an estimate}
        witnesses:
          type: array
          description: The Raft voters that run no PostgreSQL
          items:
            type: object
            required: [address, isConnected]
            properties:
              address: {type: string}
              isConnected: {type: boolean}
        otherSite:
          type: object
          description: Only with partner_site. What the leader of this site knows about the other site
          required: [name, role, leader, lag, text]
          properties:
            name: {type: [string, 'null'], description: The name of its cluster}
            role: {type: string, enum: [primary, standby, unknown]}
            leader: {type: [string, 'null'], description: 'The member name of a standby leader, or host:port of a primary'}
            lag: {oneOf: [{$ref: '#/components/schemas/SiteLag'}, {type: 'null'}]}
            text: {type: string, description: All of this in one line}
        lockOwner: {type: [string, 'null']}
        storeHeardMsAgo: {type: number}
        settings: {type: object}
        recoveryWindow: {type: array, description: A line for each interval and gap, items: {type: string}}
        backups:
          type: [object, 'null']
          description: null if no leader reports on managed backups
          required: [lastMsAgo]
          properties:
            lastMsAgo: {type: [number, 'null'], description: Since the last usable backup finished; null if there is none}
        routers: {type: [array, 'null'], description: The routers that are connected to the leader; null if unknown, items: {type: string}}
    MemberReport:
      type: object
      required: [state, role, patroni, dashboard]
      properties:
        state: {type: string}
        role: {type: string}
        patroni: {type: object}
        dashboard:
          type: object
          required: [now, holds_lock, lease_left_ms, store_heard_ms_ago, slots, disks]
          properties:
            now: {type: number, description: Milliseconds since 1970 by its clock}
            holds_lock: {type: boolean}
            lease_left_ms: {type: number}
            store_heard_ms_ago: {type: number}
            recovery_window: {$ref: '#/components/schemas/RecoveryWindow'}
            backups:
              type: object
              description: Of a leader that has read the backup repository
              required: [age_seconds]
              properties:
                age_seconds: {type: [number, 'null'], description: Since the last usable backup finished; null if there is none}
            routers: {type: array, items: {type: string}, description: The routers that are connected to this member}
            store_silent: {type: boolean, description: The DCS has stopped answering while this member was watched}
            action: {type: [string, 'null']}
            upstream: {type: [string, 'null']}
            server_log: {type: string, description: The file that PostgreSQL's logging collector writes}
            round_trips_ms: {type: object, additionalProperties: {type: number}, description: The measured round trip to each other member}
            stuck_ms: {type: number, description: The time for which no commit has completed}
            suspended: {type: boolean, description: Its postmaster was stopped by a signal and takes no new connections}
            closed: {type: boolean, description: Clients belong to the other cluster of an upgrade}
            stuck_on: {type: string, enum: [disk, standby]}
            replay_delayed: {type: boolean, description: Replay waits for recovery_min_apply_delay}
            without_wal_ms: {type: number, description: "In a standby cluster, for how long this member has had neither a stream nor new WAL"}
            other_site:
              type: object
              description: Of the leader of a cluster with partner_site
              required: [name, role, leader, lag, fault, archives]
              properties:
                name: {type: [string, 'null']}
                role: {type: string, enum: [primary, standby, unknown]}
                leader: {type: [string, 'null']}
                lag: {oneOf: [{$ref: '#/components/schemas/SiteLag'}, {type: 'null'}]}
                fault: {type: [object, 'null'], description: Why the sites do not replicate as they should}
                archives: {type: [boolean, 'null'], description: This leader archives its WAL}
            unreached_ports:
              description: The ports of other standbys that this standby could not reach at its last check
              type: array
              items:
                type: object
                required: [member, port]
                properties:
                  member: {type: string}
                  port: {type: string, enum: [rest, postgres]}
            replication_logins:
              description: Its last rehearsed replication login to each possible leader
              type: array
              items: {$ref: '#/components/schemas/ReplicationLogin'}
            checkup_pending: {type: boolean, description: Its agent has not checked the libraries and collation versions since it started}
            wait:
              description: What keeps this member from taking the free leader lock, or from being promoted (waits.md)
              type: object
              required: [name, because, left_ms, outlook]
              properties:
                name: {type: string, description: Later versions may add names}
                because: {type: string}
                left_ms: {type: [integer, 'null'], description: Null if the wait has no time limit}
                outlook: {type: string, description: 'What follows at the limit, or why there is none'}
            agent_stopping: {type: boolean, description: Its agent is shutting down}
            fast_failover:
              type: [object, 'null']
              description: 'On the leader, the present state of fast failover. Null if the setting is off'
              required: [armed]
              properties:
                armed: {type: boolean}
                reason: {type: string, description: Why it is not armed}
                voters: {type: array, items: {type: string}}
                witness: {type: string, description: The Raft address of a witness that votes too}
                no_grace: {type: string, description: Why fast_failover_agent_grace is set but has no effect}
                configured_ms: {type: [number, 'null'], description: The fast_failover_timeout that the leader has read}
                fallback:
                  type: object
                  description: The longer timeout that is in force instead, in seconds
                  required: [timeout, reason]
                  properties:
                    timeout: {type: number}
                    reason: {type: string}
            commit_settings:
              type: object
              description: In a synchronous mode or with synchronous_standby_names, the settings that decide whether an acknowledged commit is safe
              required: [fsync, synchronous_standby_names, local_commit_sources]
              properties:
                apply_delay_ms: {type: integer, description: The recovery_min_apply_delay of a standby that has one}
                fsync: {type: boolean}
                synchronous_standby_names: {type: string}
                standby_names_source: {type: string, description: What has set synchronous_standby_names}
                commit_wait:
                  type: object
                  description: Which sessions have the library matriarch_commit_wait
                  required: [loaded, overridden_by, older_sessions]
                  properties:
                    loaded: {type: boolean, description: The server's configuration gives it to new sessions}
                    overridden_by: {type: array, items: {type: string}, description: What sets session_preload_libraries without it}
                    older_sessions: {type: integer, description: Clients' sessions that began before it was loaded}
                local_commit_sources: {type: array, items: {type: string}, description: What makes synchronous_commit off or local by default}
            diverged_wal: {type: array, items: {type: object}, description: 'Commits that a rewind or a new copy discarded, as in `report.json`'}
            slots: {type: array, items: {type: object}}
            disks: {type: array, items: {type: object}}
            work: {type: array, items: {$ref: '#/components/schemas/WorkProgress'}, description: Long operations in progress}
    ReplicationLogin:
      type: object
      required: [member, outcome, age_ms]
      properties:
        member: {type: string, description: The member whose PostgreSQL was tried}
        outcome: {type: string, description: Only `refused` proves that replication would fail, enum: [passed, refused, unanswered, untried]}
        age_ms: {type: [number, 'null']}
        error: {type: string}
        streaming: {type: boolean, description: A stream from that member is open}
    SiteLag:
      type: object
      description: The WAL of the primary site that the standby site has not received
      required: [bytes, ms, bound]
      properties:
        bytes: {type: number}
        ms: {type: [number, 'null'], description: The age of the oldest of that WAL; null if it is older than the measurements}
        bound: {type: [string, 'null'], description: 'at_least or at_most while the other site gives no position, and otherwise null'}
    WorkProgress:
      type: object
      required: [step, elapsed_ms, done_bytes, total_bytes, bytes_per_second, seconds_left]
      properties:
        operation: {type: string}
        step: {type: string, description: The other fields describe this step}
        elapsed_ms: {type: integer}
        done_bytes: {type: [integer, 'null'], description: Null where nothing measures the step}
        total_bytes: {type: [integer, 'null'], description: An estimate; null where it is unknown}
        bytes_per_second: {type: [integer, 'null']}
        done_files: {type: integer, description: Replaces the bytes if the step is measured in files}
        total_files: {type: [integer, 'null']}
        files_per_second: {type: [integer, 'null']}
        seconds_left: {type: [integer, 'null']}
    WalHistory:
      type: object
      required: [name, samples]
      properties:
        name: {type: string}
        samples:
          type: array
          items:
            type: object
            required: [at, ms, walBytes, isPrimary, lag]
            properties:
              at: {type: integer, description: 'End of the interval, in milliseconds since 1970'}
              ms: {type: integer, description: Length of the interval}
              walBytes: {type: integer, description: 'Written by a primary, received by a replica'}
              isPrimary: {type: boolean}
              lag:
                type: array
                description: WAL not yet replayed; the peak in a merged sample
                items:
                  type: object
                  required: [member, bytes]
                  properties:
                    member: {type: string}
                    bytes: {type: integer}
    Journal:
      type: object
      required: [name, scope, now, earlier, records]
      properties:
        name: {type: string}
        scope: {type: string}
        now: {type: number, description: Milliseconds since 1970 by the clock of this member}
        earlier: {type: boolean, description: There are earlier records that did not fit into this answer}
        members: {type: object, description: 'The REST address of each member by name, as last read from the DCS. Present during a DCS outage too', additionalProperties: {type: string}}
        records: {type: array, items: {$ref: '#/components/schemas/CycleRecord'}}
    CycleRecord:
      type: object
      additionalProperties: false
      required: [number, at, until, times, rule, text, tookMs, entries]
      properties:
        number: {type: integer, description: 'Increases with each record, also across restarts of the agent'}
        at: {type: number, description: 'When the first of these cycles ended, milliseconds since 1970'}
        until: {type: number, description: When the last of them ended}
        times: {type: integer, minimum: 1}
        rule: {type: string, description: Stable name of the rule that decided}
        text: {type: string, description: The line of the log}
        tookMs: {type: number}
        entries:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [at, kind, what]
            properties:
              at: {type: number}
              kind: {type: string, enum: [saw, asked, considered, decided, did]}
              what: {type: string}
              detail: {}
    Routing:
      type: object
      required: [seq, scope, member, system_identifier, epoch, server, timeline, reads, host, port, members, handover]
      properties:
        seq: {type: string, description: Changes whenever another field of this answer changes}
        scope: {type: string}
        member: {type: string}
        system_identifier: {type: [string, 'null']}
        epoch: {type: integer, description: Grows when clients move between the clusters of an upgrade, minimum: 0}
        recovered_at: {type: integer, description: As in the dynamic configuration. A member with a lower value was left behind by a disaster recovery, minimum: 0}
        yields_to_partner: {type: boolean, description: 'Its cluster is a standby cluster, or stays closed because its partner site was promoted, or may have been. Absent otherwise'}
        server: {type: string, description: "The state of this member's server, as the agent has queried it", enum: [writable, standby, away]}
        timeline: {type: [integer, 'null'], description: 'The timeline, if the server is writable'}
        reads: {type: boolean, description: A standby that may serve read-only clients}
        reads_without_primary: {type: boolean, description: 'A standby near the last known position of the primary, which may serve readers while there is none. Absent otherwise'}
        host: {type: string, description: Where clients reach this server}
        port: {type: integer}
        members: {type: object, description: The REST addresses of all members by name, additionalProperties: {type: string}}
        handover:
          type: [object, 'null']
          description: Present before a planned stop. Routers should hold this server's clients, and the server stops when they have answered
          required: [id, because, limit_ms]
          properties:
            id: {type: string}
            because: {type: string, enum: [switchover, shutdown, restart, upgrade]}
            limit_ms: {type: integer, description: For how long the primary waits for the routers at most}
            age_ms: {type: integer, description: The time since the handover was announced}
    HoldAnswer:
      type: object
      required: [router, handover, outcome, open]
      properties:
        router: {type: string}
        handover: {type: string, description: The ID of the handover}
        outcome: {type: string, enum: [held, busy, failed]}
        open: {type: integer, description: Transactions that have not ended, minimum: 0}
    Arrival:
      type: object
      required: [router, epoch]
      properties:
        router: {type: string}
        epoch: {type: integer, description: The epoch in which the router has led its clients to this member, minimum: 1}
    WorkerEvent:
      type: object
      required: [type, group, leader, timeout, cooldown]
      properties:
        type: {type: string, enum: [before_demote, before_promote, after_promote]}
        group: {type: integer, minimum: 0}
        leader: {type: string, description: The member that reports it}
        timeout: {type: number, description: How many seconds queries to the group may wait for the next event}
        cooldown: {type: number, description: The seconds after which blocking transactions are terminated}
    BackupOrder:
      type: object
      required: [work]
      properties:
        work: {type: string, enum: [full, incremental, test, archive]}
    Backups:
      type: object
      required: [tool, stanza, makes_backups, asked_at, running, failure, due, archiving, series, restorable_from, backups]
      properties:
        tool: {type: string, enum: [pgbackrest, wal-g]}
        stanza: {type: string}
        makes_backups: {type: boolean, description: 'This member is the leader, so it takes the backups that are due'}
        asked_at: {type: [string, 'null'], description: When the repository was last read}
        series:
          type: [object, 'null']
          description: The series of `backups`. A major upgrade begins a new one
          required: [id, version]
          properties:
            id: {type: string}
            version: {type: string, description: The major version of PostgreSQL}
        running:
          type: [object, 'null']
          required: [work, since]
          properties:
            progress: {$ref: '#/components/schemas/WorkProgress'}
            work: {type: string, enum: [full, incremental, test]}
            since: {type: string}
        requested:
          type: object
          description: The last work that `POST /backups` began on this agent; absent before the first
          required: [work, state, reason]
          properties:
            work: {type: string, enum: [full, incremental, test]}
            state: {type: string, enum: [running, done, failed]}
            reason: {type: [string, 'null']}
        failure:
          type: [object, 'null']
          required: [work, at, reason]
          properties:
            work: {type: string, enum: [full, incremental, test, look]}
            at: {type: string}
            reason: {type: string}
        due:
          type: [object, 'null']
          required: [type, at, is_due]
          properties:
            type: {type: string, enum: [full, incremental]}
            at: {type: string}
            is_due: {type: boolean}
        archiving:
          type: [object, 'null']
          required: [state, last_archived_at]
          properties:
            state: {type: string, enum: [working, failing, standing still]}
            last_archived_at: {type: [string, 'null']}
        restorable_from: {type: [string, 'null'], description: 'The end of the oldest backup. `recovery_window` says which later moments can be restored'}
        recovery_window:
          description: 'null: this member does not lead, or has not checked the WAL archive yet'
          oneOf: [{$ref: '#/components/schemas/RecoveryWindow'}, {type: 'null'}]
        backups:
          type: array
          description: Oldest first
          items: {$ref: '#/components/schemas/Backup'}
        earlier_backups:
          type: array
          description: Those from before a major upgrade or its rollback, oldest first; absent if there are none
          items: {$ref: '#/components/schemas/Backup'}
    RecoveryWindow:
      type: object
      required: [intervals, gaps, unknown]
      properties:
        intervals:
          type: array
          description: The moments that PITR can reach, oldest first
          items:
            type: object
            required: [from, until, is_open]
            properties:
              from: {type: string}
              until: {type: [string, 'null'], description: 'null: it is open, or its last commit could not be read'}
              is_open: {type: boolean, description: It grows with each archived segment}
        gaps:
          type: array
          items:
            type: object
            required: [from, until, missing]
            properties:
              from: {type: [string, 'null'], description: 'null: unknown'}
              until: {type: [string, 'null'], description: 'null: no backup has been taken since'}
              missing: {type: string, description: 'The WAL file that is missing or damaged, or the first and last of a range'}
        unknown: {type: [string, 'null'], description: Why nothing is known}
    Backup:
      type: object
      required: [label, type, started_at, finished_at, size, stored_size, timeline, has_errors, test]
      properties:
        label: {type: string}
        type: {type: string, enum: [full, incremental]}
        started_at: {type: string}
        finished_at: {type: string}
        size: {type: integer, description: Bytes of the database}
        stored_size: {type: integer, description: Bytes that this backup takes in the repository}
        timeline: {type: [integer, 'null']}
        has_errors: {type: boolean}
        series:
          type: object
          description: Only in `earlier_backups`
          required: [id, version]
          properties:
            id: {type: string}
            version: {type: string, description: The major version of PostgreSQL}
        is_inherited: {type: boolean, description: It is from the cluster whose repository this one has taken over}
        is_restorable: {type: [boolean, 'null'], description: 'It counts toward the recovery window; null: not checked'}
        test:
          type: [object, 'null']
          required: [at, problem]
          properties:
            at: {type: string}
            problem: {type: [string, 'null'], description: Null if the backup was restored and read without an error}
    DynamicConfig: {type: object, additionalProperties: true}
    DynamicConfigPatch: {type: object, minProperties: 1, additionalProperties: true, description: 'A null value removes its key, objects are merged recursively, and any other value replaces the old one'}
    DynamicConfigBody: {type: object, minProperties: 1, additionalProperties: true}
    FailsafeTopology:
      type: object
      additionalProperties: {type: string}
    FailsafePing:
      type: object
      minProperties: 1
      required: [name, conn_url, api_url]
      properties:
        name: {type: string}
        conn_url: {type: string}
        api_url: {type: string}
        outage: {type: integer, description: The same in all requests of one DCS outage}
        slots:
          type: [object, 'null']
          additionalProperties: {type: integer}
    RestartRequest:
      type: object
      additionalProperties: false
      properties:
        schedule: {type: string, description: Time stamp with zone}
        role:
          type: string
          enum: [primary, standby_leader, replica]
        postgres_version:
          type: string
          examples: ['15.2', 9.6.24]
        timeout:
          type: [integer, string, number]
          description: Seconds, or a duration such as 1min
        restart_pending: {description: 'With any value, the member restarts only if a restart is pending'}
    ReinitializeRequest:
      type: object
      properties:
        force:
          type: [boolean, string, integer]
          default: false
          description: Cancels a running action
        allow_slot_loss:
          type: [boolean, string, integer]
          description: Allows the loss of logical slots that the primary lacks. The default is the value of `force`
        from_leader:
          type: [boolean, string, integer]
          default: false
    SwitchoverRequest:
      type: object
      minProperties: 1
      required: [leader]
      properties:
        leader: {type: string}
        candidate:
          type: [string, 'null']
        member:
          type: [string, 'null']
          description: Alias of candidate
        scheduled_at:
          type: [string, 'null']
          description: Time stamp with zone; empty means now
        site:
          type: [string, 'null']
          description: The site of the next leader; ignored with a candidate
        gentle:
          type: boolean
          description: 'With `true`, the switchover is refused if it would end a client''s transaction. It needs routers'
        allow_slot_loss:
          type: boolean
          description: 'With `true`, the candidate may lack logical replication slots'
        allow_unfit:
          type: boolean
          description: 'With `true`, the candidate may lack a library or have other collation versions than the leader'
    FailoverRequest:
      type: object
      minProperties: 1
      properties:
        leader:
          type: [string, 'null']
          description: Turns the request into a switchover
        candidate: {type: string}
        member:
          type: [string, 'null']
          description: Alias of candidate
        old_primary_is_down:
          type: boolean
          description: States that PostgreSQL is stopped on the old primary, so a candidate whose agent has just started does not wait for it. In failsafe mode, a candidate that the `failsafe` key leaves out is refused with 412 unless this is `true`
      anyOf:
      - required: [candidate]
      - required: [member]
    AlreadyInProgress: {type: string, pattern: ^.+ already in progress$}
    ErrorPage: {type: string, description: 'HTML page with Error code, Message and Error code explanation', pattern: Error
        code}
