apiVersion: v2
name: vedette
description: A failover daemon for Redis and Valkey that speaks Sentinel's protocol, and moves a Service with the primary
type: application
version: 0.1.1
appVersion: 0.1.1
kubeVersion: ">=1.27.0-0"
keywords: [redis, valkey, sentinel, failover, high-availability]
