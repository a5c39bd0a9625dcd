---
namespace: clusterd
name: cluster
version: 0.6.0
description: Creates and changes a cluster of clusterd from a description
readme: README.md
authors: [The clusterd developers]
license: [MIT, Apache-2.0]
