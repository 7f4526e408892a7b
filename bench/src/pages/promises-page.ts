// The text of docs/measurements/promises.md. Each bound of the whole run is a promise to users.

import type { Run } from "../benchmark.ts";
import { countMet, verdictsTable } from "../report/markdown.ts";
import { judge, type Section, type Verdict } from "../report/section.ts";

/** The promise that the bounds of a benchmark test, by the benchmark's name, in the order of the page. */
const PROMISES: Readonly<Record<string, { title: string; text: string }>> = {
  exactness: {
    title: "A limit in Redis is exact",
    text:
      "Two services with `central` get a flood for one key, and must allow exactly the limit. For a token " +
      "bucket, that is its capacity plus its refill during [the test](tables.md#exactness).",
  },
  broadcast: {
    title: "A large burst of checks is served",
    text: "An application checks 100,000 recipients of a message at once. See [the test](tables.md#a-broadcast).",
  },
  "many-users": {
    title: "Hybrid saves most of Redis' work",
    text:
      "With a million users, `hybrid` must be far cheaper and quicker than *Lua INCR*, a minimal limiter with " +
      "one script call for each request. See [the test](hybrid.md#many-users).",
  },
  "many-nodes": {
    title: "Hybrid still saves work on many nodes",
    text:
      "The saving must last on 20 and 100 nodes. *Heavy users* are those who exceed their limit. See [the " +
      "test](hybrid.md#many-nodes).",
  },
  distance: {
    title: "Hybrid works across regions",
    text:
      "Three regions share one store, with round trips of up to 250 ms, and one key floods them all. See [the " +
      "test](hybrid.md#distance).",
  },
  hybrid: {
    title: "Hybrid stays close to the limit on busy keys",
    text: "A few keys get all the traffic. See [the test](hybrid.md#busy-keys).",
  },
  "everyday-limits": {
    title: "Hybrid saves work under long limits",
    text:
      "`hybrid` must save most updates in the store, and deny no caller who keeps to the limit. See [the " +
      "test](everyday-limits.md).",
  },
  partition: {
    title: "Gossip keeps its bounds if the network splits",
    text:
      "A simulator splits the network and kills a node. No key may exceed its " +
      "[bound](../reference/bounds.md#gossip), and the nodes must recover. See [the " +
      "test](gossip.md#in-the-simulator).",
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
      "At full load over gRPC, gubernator counts in memory, and envoyproxy/ratelimit in Redis. See [the " +
      "tests](tables.md#the-service).",
  },
  latency: {
    title: "The service answers quickly under a steady load",
    text: "The service gets [3,000 calls a second](tables.md#service-at-3000-requests-a-second), and counts in Redis.",
  },
  heap: {
    title: "Accepted input fits into the heap",
    text: "No object may outgrow the room that [its estimate](tables.md#sizes-that-guard-the-heap) reserves.",
  },
  "cold-start": {
    title: "A cold start takes little processor time",
    text:
      "A serverless function loads the library and its Lua script in each cold start. See [the " +
      "test](cold-start.md).",
  },
};

/** Returns the page. */
export function promisesPage({ sections }: Run, origin: string): string {
  const verdicts = Object.values(sections).flat().flatMap(judge);
  const blocks = [
    "# Promises, measured",
    "Does Tidegate keep its [promises](../promises.md) under load? " +
      `**Targets met: ${countMet(verdicts)}.**`,
    "Ratios to other limiters vary between runs, so a ratio that is less than a tenth above its target counts as " +
      "narrowly missed.",
    `The *ideal* is one exact limiter that receives every request. All figures are ${origin}.`,
    "The targets for [Redis' instructions](first-example.md#instructions-of-redis) stand beside their table.",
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

/** Returns items of a list, with a link to the page at `path`. */
export function summarizePromises(sections: readonly Section[], path: string): string {
  const verdicts = sections.flatMap(judge);
  const met = verdicts.filter(({ result }) => result === "met").length;
  const list = (words: string, wanted: Verdict["result"]) => {
    const some = verdicts.filter(({ result }) => result === wanted);
    const titles = some.map(({ bound }) => `  - ${bound.title}`);
    return some.length === 0 ? [] : [`- It ${words} ${some.length}:`, ...titles];
  };
  return [
    `- It meets ${met} of its ${verdicts.length} **[targets](${path})**.`,
    ...list("narrowly misses", "narrow miss"),
    ...list("clearly misses", "missed"),
  ].join("\n");
}
