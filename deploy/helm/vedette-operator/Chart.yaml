apiVersion: v2
name: vedette-operator
description: Creates highly available Redis and Valkey from small RedisGroup objects
type: application
version: 0.1.1
appVersion: 0.1.1
kubeVersion: ">=1.29.0-0"
keywords: [redis, valkey, operator, failover, high-availability]
