apiVersion: v2
name: cairn
description: A distributed key/value store for JSON
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: '>=1.27.0-0'
