name: Failing seed
description: A seed, a scenario or a rehearsal fails in the simulator.
body:
  - type: input
    id: commit
    attributes:
      label: Commit
      description: The output of `git rev-parse HEAD` or `standin-sim --version`. Another commit may give the seed another run.
    validations:
      required: true
  - type: input
    id: seed
    attributes:
      label: Command with the seed
      description: The line `run again` of the report. For a scenario or a rehearsal, your command.
      placeholder: cargo xtask sim --protocol cluster --seed 42
    validations:
      required: true
  - type: textarea
    id: report
    attributes:
      label: Report
      render: text
    validations:
      required: true
  - type: textarea
    id: scenario
    attributes:
      label: Shrunk scenario
      description: The output of the same command with `--shrink`. For a rehearsal, the `standin.toml` without secrets.
      render: text
