namespace: ricci
name: cluster
version: 0.6.0
readme: README.md
authors:
  - The luci and ricci project
description: Install and configure a high availability cluster with ricci and rgmanager
license:
  - MIT
  - Apache-2.0
tags:
  - linux
  - infrastructure
