// Scenarios that each show one effect, such as the cost of an outage. simulate.scenarios.test.ts asserts those effects.

import type { Limit } from "tidegate";
import type { Scenario } from "tidegate-simulator";

function bucket(capacity: number, refill: string): Limit[] {
  return [{ algorithm: "token-bucket", capacity, refill }];
}

const FIXED_WINDOW: Limit[] = [{ algorithm: "fixed-window", limit: 300, window: "1m" }];
const TOKEN_BUDGET: Limit = {
  algorithm: "token-bucket",
  capacity: 60_000,
  refill: "60000/m",
  unit: "tokens",
};

export const SCENARIOS = {
  // One key sends 10,000 requests per second to five nodes, while other users stay within their limits. Shows the
  // load on the store and the effect on the other users.
  attacker: {
    name: "an attacker at 10,000/s behind five nodes",
    duration: "30s",
    nodes: { count: 5 },
    traffic: [
      { name: "users", rate: 500, keys: { count: 200 } },
      { name: "attacker", rate: 10_000, keys: ["attacker"], from: "10s", until: "20s" },
    ],
    configurations: {
      central: { limits: bucket(20, "10/s"), coordination: "central" },
      hybrid: { limits: bucket(20, "10/s"), coordination: "hybrid" },
      gossip: { limits: bucket(20, "10/s"), coordination: "gossip" },
      local: { limits: bucket(20, "10/s"), coordination: "local" },
    },
  },

  // Envoys share one limit through the quota service. Their load is uneven: the n-th has an n-th of the first one's.
  // After a minute the busiest Envoy stops, and a node dies.
  "envoy-quota": {
    name: "1, 5 and 50 Envoys share one limit without a call per request",
    duration: "105s",
    nodes: { count: 3 },
    traffic: [{ name: "requests", rate: 1_500, keys: ["all"] }],
    configurations: {
      "1 Envoy": { limits: bucket(1_000, "1000/s"), envoys: { count: 1 } },
      "5 Envoys": {
        limits: bucket(1_000, "1000/s"),
        envoys: { count: 5, distribution: "zipf", stops: "60s" },
      },
      "50 Envoys": {
        limits: bucket(1_000, "1000/s"),
        envoys: { count: 50, distribution: "zipf", stops: "60s" },
      },
    },
    faults: [{ fault: "crash", at: "60s", for: "45s", nodes: [1] }],
  },

  // Redis fails, and two seconds later a replica takes over that lacks the last half second of writes. Shows how many
  // requests are allowed a second time.
  failover: {
    name: "a Redis that fails over and loses half a second of writes",
    duration: "1m",
    nodes: { count: 5 },
    traffic: [
      // Fifty users at 10 requests per second each: they reach their limit of 300 per minute after 30 seconds.
      { name: "users", rate: 500, keys: { count: 50 } },
    ],
    configurations: {
      "central, deny": { limits: FIXED_WINDOW, coordination: "central", onStoreFailure: "deny" },
      "central, local": { limits: FIXED_WINDOW, coordination: "central", onStoreFailure: "local" },
      "hybrid, deny": { limits: FIXED_WINDOW, coordination: "hybrid", onStoreFailure: "deny" },
    },
    faults: [{ fault: "store-hangs", at: "20s", for: "2s", loses: "500ms" }],
  },

  // Five nodes with gossip, fifty users at three times their limit, and a network partition of 20 seconds. Compares
  // gossip intervals: shorter ones send more messages, and stay closer to the limit while the network works. Once the
  // nodes detect the partition, each side allows the whole limit. That takes about eight intervals, so at 5 s the
  // partition ends first. Once it is detected, "share" divides the limit between the sides by their numbers of nodes.
  "gossip-partition": {
    name: "gossip at 0.1, 1 and 5 s through a partition",
    duration: "60s",
    nodes: { count: 5 },
    traffic: [{ name: "users", rate: 7_500, keys: { count: 50 } }],
    configurations: {
      "every 0.1 s": {
        limits: bucket(50, "50/s"),
        coordination: "gossip",
        gossip: { interval: "100ms" },
      },
      "every 0.1 s, share": {
        limits: bucket(50, "50/s"),
        coordination: "gossip",
        partition: "share",
        gossip: { interval: "100ms" },
      },
      "every 1 s": {
        limits: bucket(50, "50/s"),
        coordination: "gossip",
        gossip: { interval: "1s" },
      },
      "every 5 s": {
        limits: bucket(50, "50/s"),
        coordination: "gossip",
        gossip: { interval: "5s" },
      },
    },
    faults: [
      {
        fault: "partition",
        at: "20s",
        for: "20s",
        sides: [
          [1, 2],
          [3, 4, 5],
        ],
      },
    ],
  },

  // Four nodes with gossip count quotas of a month for three hours. Every five minutes, one or all of them stop or
  // crash, often during a partition. Most start again with their files. Each seed draws another sequence. In the end,
  // every node must have the exact count of every key.
  "gossip-restarts": {
    name: "quotas of a month through three hours of restarts",
    duration: "3h",
    churn: "5m",
    nodes: { count: 4 },
    traffic: [{ name: "customers", rate: 1, keys: { count: 200, distribution: "zipf" } }],
    configurations: {
      "calendar month": {
        limits: [{ algorithm: "calendar-window", limit: 1_000, per: "month" }],
        coordination: "gossip",
        gossip: { interval: "2s" },
      },
      "slow bucket": {
        limits: bucket(1_000, "1/d"),
        coordination: "gossip",
        gossip: { interval: "2s" },
      },
    },
  },

  // Calls of a language model reserve 4,000 tokens, take five seconds, and use 1,000. Redis is down for ten seconds.
  // Compares a budget of tokens with one that also bounds the calls in flight.
  "model-budgets": {
    name: "budgets of tokens for calls of a language model",
    duration: "3m",
    nodes: { count: 3 },
    backend: { latency: "5s" },
    traffic: [
      {
        name: "users",
        rate: 20,
        keys: { count: 100 },
        cost: { tokens: 4_000 },
        used: { tokens: 1_000 },
      },
      {
        name: "agent",
        rate: 20,
        keys: ["agent"],
        cost: { tokens: 4_000 },
        used: { tokens: 1_000 },
      },
    ],
    configurations: {
      tokens: { limits: [TOKEN_BUDGET], onStoreFailure: "local" },
      "tokens and calls": {
        limits: [TOKEN_BUDGET, { algorithm: "concurrency", limit: 3, ttl: "60s" }],
        onStoreFailure: "local",
      },
    },
    faults: [{ fault: "store-refuses", at: "90s", for: "10s" }],
  },

  // A notification service: 15,000 messages per second from five nodes, and a limit of 100 per second for each
  // tenant. Fifty busy tenants exceed it, 5,000 others mostly do not. Shows how many store calls hybrid saves, and
  // its cost in accuracy.
  notifications: {
    name: "the notification service at 15,000 requests/s with and without credit",
    duration: "20s",
    nodes: { count: 5 },
    network: { latencyMs: 0.25, jitterMs: 0.25 },
    traffic: [
      { name: "busy tenants", rate: 12_000, keys: { count: 50, prefix: "busy:" } },
      {
        name: "long tail",
        rate: 3_000,
        keys: { count: 5_000, prefix: "tail:", distribution: "zipf" },
      },
    ],
    configurations: {
      central: { limits: bucket(100, "100/s"), coordination: "central" },
      hybrid: { limits: bucket(100, "100/s"), coordination: "hybrid" },
      gossip: { limits: bucket(100, "100/s"), coordination: "gossip" },
      local: { limits: bucket(100, "100/s"), coordination: "local" },
    },
  },

  // Redis is killed for 10 seconds and comes back empty. Compares the settings of onStoreFailure by the requests that
  // they allow, and by their false denials.
  "redis-killed": {
    name: "a strict central limiter whose Redis is killed",
    duration: "40s",
    nodes: { count: 5 },
    traffic: [
      // Fifty users at 30 requests per second each, 1.5 times their limit.
      { name: "users", rate: 1_500, keys: { count: 50 } },
      // Twenty visitors within their limit. Each stays on one node, and loads a page of about six requests every 2 s.
      {
        name: "visitors",
        burst: { every: "2s", requests: 120 },
        keys: { count: 20, prefix: "visitor:" },
        spread: "by-key",
      },
    ],
    configurations: {
      deny: { limits: bucket(20, "20/s"), coordination: "central", onStoreFailure: "deny" },
      allow: { limits: bucket(20, "20/s"), coordination: "central", onStoreFailure: "allow" },
      local: { limits: bucket(20, "20/s"), coordination: "central", onStoreFailure: "local" },
      share: { limits: bucket(20, "20/s"), coordination: "central", onStoreFailure: "share" },
      "hybrid, share": {
        limits: bucket(20, "20/s"),
        coordination: "hybrid",
        onStoreFailure: "share",
      },
    },
    faults: [{ fault: "store-refuses", at: "10s", for: "10s", forgets: true }],
  },

  // Two regions, 40 ms apart, that lose their connection for 15 seconds. Redis is in the first region, so that every
  // call from the second crosses the ocean. Compares this with gossip, and with limits that are split between the
  // regions.
  regions: {
    name: "two regions cut apart",
    duration: "45s",
    nodes: { regions: { eu: 3, us: 2 } },
    network: { betweenRegions: { latencyMs: 40, jitterMs: 2 } },
    traffic: [
      // Forty users at 100 requests per second each, twice their limit, in both regions.
      { name: "users", rate: 4_000, keys: { count: 40 } },
    ],
    configurations: {
      central: {
        limits: bucket(50, "50/s"),
        coordination: "central",
        timeout: "250ms",
        onStoreFailure: "share",
      },
      hybrid: {
        limits: bucket(50, "50/s"),
        coordination: "hybrid",
        timeout: "250ms",
        onStoreFailure: "share",
      },
      gossip: {
        limits: bucket(50, "50/s"),
        coordination: "gossip",
        gossip: { interval: "100ms", regionInterval: "500ms" },
      },
      "gossip, by weight": {
        limits: bucket(50, "50/s"),
        coordination: "gossip",
        regions: { eu: 3, us: 2 },
        gossip: { interval: "100ms", regionInterval: "500ms" },
      },
    },
    faults: [{ fault: "partition", at: "15s", for: "15s", sides: ["eu", "us"], store: 1 }],
  },
} satisfies Record<string, Scenario>;
