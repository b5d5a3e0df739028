name: Problem on real hosts
description: An address was down, moved without reason or was on two hosts, or a program misbehaved.
body:
  - type: markdown
    attributes:
      value: Issues are public. Report a vulnerability as `SECURITY.md` describes, and never attach a key or a password.
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `standind --version`, the distribution and `uname -r`. Say if the nodes differ.
    validations:
      required: true
  - type: dropdown
    id: mode
    attributes:
      label: Mode
      options:
        - standin.toml
        - CTDB mode
        - Redis witness
    validations:
      required: true
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
      description: Include the time in UTC, and the commands that you ran.
    validations:
      required: true
  - type: textarea
    id: incident
    attributes:
      label: Incident file
      description: >-
        With a `standin.toml`, run `standin incident save --output incident.rec` as root (add `--last 10m` if no incident
        is listed), compress the file with `gzip` and attach it. It lets us replay every decision. It has no keys and no
        output of your commands, but it does have the addresses of your nodes and clients; see `docs/guides/replay.md`.
  - type: textarea
    id: state
    attributes:
      label: Configuration, status and log
      description: The configuration without secrets, `standin status`, `standin why ADDRESS`, and the log of each node involved.
      render: text
