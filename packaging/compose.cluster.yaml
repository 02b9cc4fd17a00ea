# A participant of three members on one machine, to try a cluster. It needs the image `pyralog`, and
# genesis.toml and secrets/ beside this file; see docs/src/run/containers.md.
#   docker compose --file compose.cluster.yaml up --detach
name: pyralog-cluster

x-member: &member
  image: pyralog
  pull_policy: never
  entrypoint: [sh, /etc/pyralog/member.sh]
  configs:
    - { source: genesis, target: /etc/pyralog/genesis.toml }
    - { source: member, target: /etc/pyralog/member.sh }
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]
  ulimits: { nofile: 65536 }
  # The node needs up to 30 seconds to stop.
  stop_grace_period: 45s
  restart: unless-stopped

services:
  member-1:
    <<: *member
    command: [member-1, --genesis=/etc/pyralog/genesis.toml]
    volumes: [member-1:/var/lib/pyralog, ./secrets:/run/secrets/pyralog:ro]
    ports: [127.0.0.1:25432:25432, 127.0.0.1:26657:26657]
  member-2:
    <<: *member
    command: [member-2, --genesis=/etc/pyralog/genesis.toml]
    volumes: [member-2:/var/lib/pyralog, ./secrets:/run/secrets/pyralog:ro]
    ports: [127.0.0.1:25442:25432, 127.0.0.1:26667:26657]
  member-3:
    <<: *member
    command: [member-3, --genesis=/etc/pyralog/genesis.toml]
    volumes: [member-3:/var/lib/pyralog, ./secrets:/run/secrets/pyralog:ro]
    ports: [127.0.0.1:25452:25432, 127.0.0.1:26677:26657]

configs:
  genesis:
    file: genesis.toml
  member:
    file: helm/member.sh

volumes:
  member-1:
  member-2:
  member-3:
