apiVersion: v2
name: weir
description: A control plane that gives each shard of work to at most one worker
type: application
version: 0.8.0-dev
appVersion: 0.8.0-dev
kubeVersion: ">=1.27.0-0"
home: https://github.com/weir-project/weir
