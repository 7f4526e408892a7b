// Every field of the service's results must arrive, over each protocol and in each client.
//
// The service has a fake limiter, which answers with a sample that is built from the schema of the result. So a new
// field is tested as soon as it is declared. A flag is a boolean field; each sample sets only one, and each call is
// repeated for all its flags.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { suiteScope } from "tidegate-test-support/suite-scope";
import { afterAll, test } from "vitest";
import * as results from "../../../packages/server/src/calls/results.ts";
import { startRespServer } from "../../../packages/server/src/frontends/resp/resp-server.ts";
import {
  ALL_PERMISSIONS,
  createFrontendContext,
  startFrontends,
} from "../../../packages/server/test/frontend-support.ts";
import { read } from "../../tidy/repository-files.ts";
import { type Fields, startDrivers } from "./drivers.ts";

const SCHEMAS = {
  check: results.decision,
  refund: results.decision,
  peek: results.status,
  usage: Object(results.usages.entries.usages).item,
  reserve: results.reservation,
  settle: results.settlement,
};
type Call = keyof typeof SCHEMAS;

const REQUEST = { policy: "api", key: "ada" };
const HELD = { id: "r", requests: [REQUEST] };
/** Matches the dates of the samples. */
const DATE = /^2027-/;

const { limiter, access, http, grpc, url } = await startFrontends(suiteScope());
access.update(ALL_PERMISSIONS);

/** Builds a result in which each number and string is unique and only `flag` is true, so that a swap would show. */
function createSample(call: Call, flag: string): Fields {
  let count = 0;
  function sample(schema: object, name: string): unknown {
    const { type, wrapped, item, entries, options } = Object(schema);
    count += 1;

    if (name === "requests") return [REQUEST];
    if (wrapped) return sample(wrapped, name); // optional or nullable
    if (item) return [sample(item, name)]; // an array
    if (options) return options[0]; // a choice of values

    if (type === "boolean") return name === flag;
    if (type === "literal") return name === flag || undefined;
    // Some strings must be dates, so all of them are.
    if (type === "string") return new Date(Date.UTC(2027, 0, count)).toISOString();
    const isNumber = !entries;
    if (isNumber) return 600_000 + count;

    // An object. The service adds the field `problem` itself.
    const names = Object.keys(entries).filter((key) => key !== "problem");
    return Object.fromEntries(names.map((key) => [key, sample(entries[key], key)]));
  }
  return sample(SCHEMAS[call], call) as Fields;
}

/** Returns the paths of the fields that are missing or changed. A false flag may be absent. */
function findLost(sent: unknown, received: unknown, path: string): string[] {
  if (sent instanceof Object) {
    return Object.entries(sent).flatMap(([name, value]) =>
      findLost(value, Object(received)[name], `${path}.${name}`),
    );
  }
  return normalize(sent) === normalize(received) ? [] : [path];
}

/** Evens out what differs between protocols: a date becomes milliseconds, true 1, and a false or absent value 0. */
function normalize(value: unknown): unknown {
  if (DATE.test(String(value))) return Date.parse(String(value));
  if (value === true) return 1;
  return value || 0;
}

/**
 * Makes each call once for each of its flags, and compares what `ask` receives with the limiter's sample.
 *
 * @param omitted by call, the fields that the receiver leaves out on purpose.
 */
async function assertArrival(
  ask: (call: Call) => Promise<unknown>,
  omitted: Partial<Record<Call, string[]>> = {},
  calls = Object.keys(SCHEMAS) as Call[],
): Promise<void> {
  const lost = new Set<string>();
  for (const call of calls) {
    const names = Object.keys(SCHEMAS[call].entries);
    const flags = names.filter((name) => createSample(call, name)[name] === true);
    for (const flag of flags) {
      const sample = createSample(call, flag);
      limiter.answers.set(call, sample);

      const received = await ask(call);

      for (const path of findLost(sample, received, call)) {
        const field = path.split(".")[1]!;
        if (!omitted[call]?.includes(field)) lost.add(path);
      }
    }
  }

  assert.deepEqual([...lost], []);
}

function toCamelCase(message: unknown) {
  return JSON.parse(JSON.stringify(message).replace(/_(.)/g, (_, letter) => letter.toUpperCase()));
}

/** A reply of the Redis protocol is an array. Returns the names of its fields, in the order of the page's table. */
function readRespFieldNames(): string[] {
  // The first two cells of rows such as "| 2, 3 | `limit`, `remaining` |".
  const rows = read("docs/redis-protocol.md").match(/^\| \d.*?\|.*?\|/gm)!;
  return rows.join().match(/\w+(?=`)/g)!;
}

test("every field arrives over HTTP", () =>
  assertArrival(async (call) => {
    const { json } = await http("POST", `/v1/${call}`, call === "settle" ? HELD : REQUEST);
    return Object(json).usages?.[0] ?? json;
  }));

test("a denied reservation can be sent back with every field", async () => {
  limiter.answers.set("reserve", createSample("reserve", "onlyHeld"));
  const { json } = await http("POST", "/v1/reserve", REQUEST);

  for (const path of ["/v1/settle", "/v1/extend"]) {
    const { status, text } = await http("POST", path, json);
    assert.equal(status, 200, text);
  }
});

test("every field arrives over gRPC", () => {
  const methods = {
    check: "CheckLimit",
    refund: "Refund",
    peek: "GetStatus",
    usage: "GetUsage",
    reserve: "Reserve",
    settle: "Settle",
  };
  async function ask(call: Call) {
    const response = await grpc.call(methods[call], { ...REQUEST, reservation: HELD });
    // gRPC nests some of the fields, which the sample has at its top.
    const { decision, reservation, usages, ...rest } = toCamelCase(response);
    return { ...decision, ...reservation, ...usages?.[0], ...rest };
  }

  // `provisional` is only set in answer to `awaitsPermit`, which a gRPC request does not have.
  return assertArrival(ask, { reserve: ["provisional"] });
});

test("every field arrives over the Redis protocol, in the order of its page", async (context) => {
  const { options } = createFrontendContext(context, { limiter, access });
  const port = { name: "RESP", setting: "resp.port", host: "127.0.0.1", port: 0 };
  const server = await startRespServer(options, port, undefined);
  const redis = new Redis(server.address!);
  context.onTestFinished(() => redis.quit().then(() => server.drain?.(0)));

  const names = readRespFieldNames();
  async function ask(call: Call) {
    const reply = (await redis.call(`TIDEGATE.${call}`, "api", "ada")) as unknown[];
    return Object.fromEntries(names.map((name, index) => [name, reply[index]]));
  }

  const omittedOfDecision = ["policy", "key", "parts", "crossed"];
  const omittedOfStatus = ["policy", "key", "limits", "plan", "override", "estimated"];
  const omitted = { check: omittedOfDecision, refund: omittedOfDecision, peek: omittedOfStatus };
  await assertArrival(ask, omitted, ["check", "refund", "peek"]);
});

/** The thin clients, in Python and Go, keep these fields of a reservation private. Their settlement has no decision. */
const OMITTED_IF_THIN = {
  reserve: "id requests ttlMs permitTtlMs restMs stepUnits stepUs room provisional".split(" "),
  settle: [...Object.keys(results.decisionEntries), "parts"],
};

const drivers = startDrivers();
afterAll(() => {
  for (const driver of drivers) driver.stop();
});

for (const driver of drivers) {
  test(`every field arrives in the client ${driver.name}`, async () => {
    await driver.ask("open", { url: [url], timeoutMs: 20_000 });
    async function ask(call: Call) {
      if (call !== "settle") return driver.ask(call, REQUEST);

      // A driver settles its last reservation, so it needs one first.
      limiter.answers.set("reserve", createSample("reserve", "allowed"));
      await driver.ask("reserve", REQUEST);
      return driver.ask(call, {});
    }

    await assertArrival(ask, driver.name === "typescript" ? {} : OMITTED_IF_THIN);
  });
}
