---
galaxy_info:
  author: The clusterd developers
  description: Creates and changes a cluster of clusterd from a description
  license: MIT OR Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - {name: Debian, versions: [all]}
    - {name: EL, versions: [all]}
dependencies: []
