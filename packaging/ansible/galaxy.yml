---
namespace: tocsin
name: cluster
# packaging/build sets the version of the release.
version: 3.0.0
readme: README.md
authors: [The authors of Tocsin]
description: Install, change, upgrade, migrate and restore a Tocsin cluster
license: [Apache-2.0]
tags: [monitoring]
build_ignore: [.ansible-lint]
