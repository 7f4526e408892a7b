apiVersion: v2
name: tidegate
description: A distributed rate limiter that any language calls over HTTP or gRPC.
type: application
version: 0.4.0
# Version of Tidegate, and the default tag of its image.
appVersion: 0.4.0
# 1.30 is the first version in which a pod can wait before it stops without a shell in its image.
kubeVersion: ">=1.30.0-0"
