---
namespace: clusterd
name: cluster
version: 0.6.0 # noqa: galaxy[version-incorrect]
description: Creates and changes a cluster of clusterd from a description
readme: README.md
authors: [The clusterd developers]
license: [MIT, Apache-2.0]
tags: [infrastructure, linux]
# The package clusterd installs the source here.
repository: file:///usr/share/clusterd/ansible
