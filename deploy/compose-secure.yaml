# Three nodes and a load balancer with TLS on all ports, users and encryption at rest. In the root of the repository:
#   docker compose -f deploy/compose-secure.yaml up --detach --wait
#   docker compose -f deploy/compose-secure.yaml exec n1 cairn init --user admin --data-dir /data
#   docker compose -f deploy/compose-secure.yaml cp n1:/tls/ca.crt ca.crt
#   curl --cacert ca.crt https://localhost:8080/api/v1/auth/login -d '{"user":"admin","password":"..."}'
# docs/operate/security.md says how to go on, and docs/operate/encryption.md how to save the key of the data.
# Docker Compose 2.20 or newer.
name: cairn-secure

# Docker does not rotate logs by default.
x-logging: &logging
  driver: json-file
  options: { max-size: 20m, max-file: '5' }

x-node: &node # n1 builds the image for all. It is never looked for in a registry.
  image: ${COMPOSE_PROJECT_NAME:-cairn-secure}
  pull_policy: never
  restart: unless-stopped
  logging: *logging
  # --shutdown-notice, handing over, --shutdown-timeout, the last flush of files.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  depends_on: { certificates: { condition: service_completed_successfully } }

# A node with an empty volume joins the running cluster. Only three empty nodes form a new one.
x-environment: &environment
  CAIRN_DISCOVER: n1=n1:9091,n2=n2:9091,n3=n3:9091
  # The load balancer and Prometheus connect to the management port.
  CAIRN_MANAGEMENT_HOST: 0.0.0.0
  CAIRN_TLS_CERT: /tls/node.crt
  CAIRN_TLS_KEY: /tls/node.key
  CAIRN_TLS_CA: /tls/ca.crt
  # A cluster that was made without a key has no such file. A node whose data is encrypted refuses `plain`.
  CAIRN_ENCRYPTION_KEY_COMMAND: if [ -x /keys ] && [ ! -e /keys/keys ]; then echo plain; else cat /keys/keys; fi
  CAIRN_SHUTDOWN_NOTICE: 3s
  # It is set only if your shell sets it (docs/operate/upgrade.md).
  CAIRN_UPGRADE_DATA:

services:
  # Makes the authority once, and new certificates for the nodes with each `up`. They are valid for a
  # year, and running nodes take them without a restart. Only this container ever sees ca.key.
  # A new cluster also gets a key for its data. An existing one gets a key only with NEW_KEY=true.
  certificates:
    image: ${COMPOSE_PROJECT_NAME:-cairn-secure}
    pull_policy: never
    build: ..
    restart: 'no'
    logging: *logging
    read_only: true
    # The key of a node belongs to its user.
    user: root
    cap_drop: [ALL]
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
    security_opt: ['no-new-privileges:true']
    environment:
      # Further names and addresses by which clients call the cluster, separated by commas.
      CERTIFICATE_HOSTS: ${CERTIFICATE_HOSTS:-localhost}
    entrypoint: [sh, -euc]
    command:
      - |
        cd /authority
        if [ "$${NEW_KEY:-}" = true ] || { [ ! -e ca.crt ] && [ ! -e /keys/keys ]; }; then
          install -m 400 -o node /dev/null /keys/keys.new
          cairn key new > /keys/keys.new
          [ ! -e /keys/keys ] || cat /keys/keys >> /keys/keys.new
          sync /keys/keys.new
          mv /keys/keys.new /keys/keys
          sync /keys
        fi
        [ -e ca.crt ] || { rm -f ca.*; cairn cert ca --dir .; }
        for node in n1 n2 n3; do
          rm -f node-$$node.*
          cairn cert node $$node --dir . --host "$$node,$$CERTIFICATE_HOSTS"
          install -m 644 ca.crt /tls/$$node/ca.crt
          install -m 644 node-$$node.crt /tls/$$node/node.crt
          install -m 400 -o node node-$$node.key /tls/$$node/node.key
        done
        install -m 644 ca.crt /tls/ca/ca.crt
    volumes:
      - authority:/authority
      - tls-n1:/tls/n1
      - tls-n2:/tls/n2
      - tls-n3:/tls/n3
      - tls-ca:/tls/ca
      # KEYS_VOLUME may name a folder, best on another disk than the data.
      - ${KEYS_VOLUME:-keys}:/keys

  n1:
    <<: *node
    environment: { <<: *environment, CAIRN_NODE_ID: n1 }
    volumes: ['n1:/data', 'backup:/backup', 'tls-n1:/tls:ro', '${KEYS_VOLUME:-keys}:/keys:ro']
  n2:
    <<: *node
    environment: { <<: *environment, CAIRN_NODE_ID: n2 }
    volumes: ['n2:/data', 'backup:/backup', 'tls-n2:/tls:ro', '${KEYS_VOLUME:-keys}:/keys:ro']
  n3:
    <<: *node
    environment: { <<: *environment, CAIRN_NODE_ID: n3 }
    volumes: ['n3:/data', 'backup:/backup', 'tls-n3:/tls:ro', '${KEYS_VOLUME:-keys}:/keys:ro']

  haproxy:
    image: haproxy:3.2
    restart: unless-stopped
    logging: *logging
    depends_on: [n1, n2, n3]
    read_only: true
    environment:
      # The address of a killed container refuses nothing, so a request waits this long before it goes elsewhere.
      CONNECT_TIMEOUT: 200ms
      CONNECT_RETRIES: '20'
    # Other users may be unable to read the files of a clone. The process that serves is not root.
    user: root
    cap_drop: [ALL]
    cap_add: [DAC_OVERRIDE, KILL, SETGID, SETUID]
    command: [haproxy, -W, -db, -f, /usr/local/etc/haproxy/haproxy.cfg, -f, /usr/local/etc/haproxy/compose.cfg]
    ports:
      - '127.0.0.1:${CAIRN_HTTP_PORT:-8080}:8080'
      - '127.0.0.1:${CAIRN_MANAGEMENT_PORT:-8081}:8081'
      - '127.0.0.1:${CAIRN_CLIENT_PORT:-9090}:9090'
    volumes:
      - ./haproxy-tls.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
      - ./haproxy-compose.cfg:/usr/local/etc/haproxy/compose.cfg:ro
      - tls-ca:/tls:ro

volumes:
  backup:
  authority:
  keys:
  tls-ca:
  tls-n1:
  tls-n2:
  tls-n3:
  n1:
  n2:
  n3:
