apiVersion: v2
name: throng
description: Group chat without a member limit
type: application
version: 0.3.0
appVersion: "0.3.0"
kubeVersion: ">=1.28.0-0"
