// The text of docs/measurements/promises.md. Each bound of the whole run is a promise to users.

import type { Run } from "../benchmark.ts";
import { verdictsTable } from "../report/markdown.ts";
import { judge, type Section } from "../report/section.ts";

/** The promise that the bounds of a benchmark test, by the benchmark's name, in the order of the page. */
const PROMISES: Readonly<Record<string, { title: string; text: string }>> = {
  exactness: {
    title: "A limit in Redis is exact",
    text:
      "With `central`, Redis decides each request, so concurrent requests must not get past the limit. Two " +
      "services receive a flood for one key, and must allow exactly as many requests as the limit permits. For " +
      "the fixed window, the target is its limit. For the token bucket, it is the capacity plus the units that " +
      "refilled during the test, so it is no round number. See [the test](tables.md#exactness).",
  },
  instructions: {
    title: "A penalty costs Redis little until it applies",
    text:
      "With `blockFor`, a key that exceeds its limit is blocked for a while. Most checks are allowed, and such a " +
      "check must stay below a fixed number of instructions in Redis. For a check without that option, see [the " +
      "test](tables.md#instructions-of-redis).",
  },
  broadcast: {
    title: "A large burst of checks is served",
    text:
      "An application checks 100,000 recipients of a message at once. Every check must be served, in clearly " +
      "less time than rate-limiter-flexible needs. See [the test](tables.md#a-broadcast).",
  },
  "many-users": {
    title: "Hybrid saves most of Redis' work",
    text:
      "With `hybrid`, each node decides most requests in memory, and reports them to Redis later. With a " +
      "million users, Redis must need only a small part of the processor time (CPU) that it needs for *Lua " +
      "INCR*, a minimal limiter that runs one script for each request. The latency at the 99th percentile " +
      "(p99) must be lower too. See [the test](hybrid.md#many-users).",
  },
  "many-nodes": {
    title: "Hybrid still saves work on many nodes",
    text:
      "The saving must last on 20 and 100 nodes, if each node may allow a key five units before it reports " +
      "them (`minCredit: 5`). *Heavy users*, who exceed their limit, may get at most a quarter more than " +
      "from the ideal. See [the test](hybrid.md#many-nodes).",
  },
  distance: {
    title: "Hybrid works across regions",
    text:
      "Three regions share one store, with round trips of up to 250 ms. Each row begins with the settings of " +
      "its run. See [the test](hybrid.md#distance).\n\n" +
      "- Hardly any request may *fail open*, which means that it is allowed because the store answered too " +
      "late.\n" +
      "- A key that floods all regions may get a quarter more than its limit, as `maxOvershoot: 0.25` permits.\n" +
      "- Each region must get a fair *share* of the units allowed for that key. A third each would be even.\n" +
      "- With `minCredit: 20`, a node may allow a key 20 units before it reports them. Even the region that is " +
      "250 ms from the store must then decide most requests *in memory*, without waiting for the store.",
  },
  hybrid: {
    title: "Hybrid stays close to the limit on busy keys",
    text:
      "If a few keys get all the traffic, the nodes may allow at most a quarter more than the ideal. They " +
      "may send Redis at most one command for every ten requests. See [the test](hybrid.md#busy-keys).",
  },
  "everyday-limits": {
    title: "Hybrid saves work under long limits",
    text:
      "Under limits such as 1,000 an hour, `hybrid` must save most updates in the store, and deny no " +
      "caller who keeps to the limit. See [the test](everyday-limits.md).",
  },
  partition: {
    title: "Gossip keeps its bounds if the network splits",
    text:
      "With `gossip`, nodes exchange their counts directly, without Redis. A simulator splits the network and " +
      "kills a node. It checks that no key exceeds its [bound](../reference/bounds.md#gossip), and that the " +
      "nodes recover. None of these checks may fail. See [the test](gossip.md#in-the-simulator).\n\n" +
      "The nodes exchange their counts every 100 ms or every 1000 ms, under each value of the setting " +
      "`partition`. With `full`, each side of the split allows the whole limit. With `share`, the sides divide " +
      "the limit between them.",
  },
  jobs: {
    title: "Jobs start quickly with a distant Redis",
    text:
      "If their limit has room, scheduled jobs must not pile up behind the round trips to Redis. See [the " +
      "test](jobs.md).",
  },
  service: {
    title: "The service needs less processor time than those in Go",
    text:
      "At full load over gRPC, a call must take clearly less processor time (CPU) than in gubernator, which " +
      "counts in memory, and in envoyproxy/ratelimit, which counts in Redis. These ratios vary from run to " +
      "run, so a result within 10 % of its target counts as met. See [the tests](tables.md#the-service).",
  },
  latency: {
    title: "The service answers quickly under a steady load",
    text:
      "At 3,000 calls a second, the service must answer without an error, and within 2 ms on average. It " +
      "must need no more processor time than envoyproxy/ratelimit, and its latency must stay close to that " +
      "service's. A ratio within 10 % of its target counts as met. See " +
      "[the tests](tables.md#service-at-3000-requests-a-second).",
  },
  "cold-start": {
    title: "A cold start takes little processor time",
    text:
      "A serverless function loads the library in each cold start. That may take only a small multiple of the " +
      "time that other limiters need, and the Lua script must stay small. A ratio within 10 % of its target " +
      "counts as met. See [the test](cold-start.md).",
  },
};

/** Returns the page. */
export function promisesPage({ sections }: Run, origin: string): string {
  const verdicts = Object.values(sections).flat().flatMap(judge);
  const passed = verdicts.filter(({ met }) => met).length;
  const blocks = [
    "# Promises, measured",
    "Does Tidegate keep its [promises](../promises.md) under load? In the last run of the benchmarks, it " +
      `met ${passed} of its ${verdicts.length} targets. Each section below states one promise, and lists the ` +
      "targets that test it.",
    'A quantity with "÷" is a ratio, so 0.5 × means half as much. The *ideal* is a single, exact limiter ' +
      `that receives every request. Limits count *units*, and a request costs one. All figures are ${origin}.`,
  ];

  for (const name of new Set([...Object.keys(PROMISES), ...Object.keys(sections)])) {
    const own = (sections[name] ?? []).flatMap(judge);
    if (own.length === 0) continue;
    const { title, text } = PROMISES[name] ?? {
      title: name,
      text: `See \`npm run bench -- ${name}\`.`,
    };
    blocks.push(`## ${title}`, text, verdictsTable(own));
  }
  return `${blocks.join("\n\n")}\n`;
}

/** Returns an item of a list, with a link to the page at `path`. */
export function summarizePromises(sections: readonly Section[], path: string): string {
  const verdicts = sections.flatMap(judge);
  const missed = verdicts.filter(({ met }) => !met).map(({ bound }) => `  - ${bound.title}`);
  const summary = `- It meets ${verdicts.length - missed.length} of its ${verdicts.length} **[targets](${path})**.`;
  return missed.length === 0 ? summary : [`${summary} It misses:`, ...missed].join("\n");
}
