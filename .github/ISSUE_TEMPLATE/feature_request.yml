name: Feature request
description: Describe a task that Troupe does not support
labels: [enhancement]
body:
  - type: textarea
    id: goal
    attributes:
      label: What are you trying to do?
      description: Describe the task and your current workaround, even if you already have a solution in mind.
    validations:
      required: true
  - type: textarea
    id: proposal
    attributes:
      label: What should change?
  - type: input
    id: precedent
    attributes:
      label: Does Apache Kafka support this?
      description: Name the KIP, API or setting.
