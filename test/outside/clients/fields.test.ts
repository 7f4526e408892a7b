// Every field of the service's results arrives over each protocol and in each client. The limiter returns samples that
// are built from the schemas, so a new field is tested as soon as it is declared.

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

/** Each number and string is unique. Only one flag is true, so that no two fields can be swapped. */
function createSample(call: Call, flag: string): Fields {
  let count = 0;
  function sample(schema: object, name: string): unknown {
    const { type, wrapped, item, entries, options } = Object(schema);
    count += 1;

    if (name === "requests") return [REQUEST];
    if (wrapped) return sample(wrapped, name);
    if (item) return [sample(item, name)];
    if (options) return options[0];

    if (type === "boolean") return name === flag;
    if (type === "literal") return name === flag || undefined;
    // Some strings are dates.
    if (type === "string") return new Date(Date.UTC(2027, 0, count)).toISOString();
    if (!entries) return 600_000 + count;

    // The service adds the problem itself.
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
    const camelCased = JSON.stringify(response).replace(/_(.)/g, (_, letter) =>
      letter.toUpperCase(),
    );
    const { decision, reservation, usages, ...rest } = JSON.parse(camelCased);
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

  // A reply is an array. The page's table has a row for each position, with the field's name in its second column.
  const rows = read("docs/redis-protocol.md").match(/^\| \d.*?\|.*?\|/gm)!;
  const names = rows.join().match(/\w+(?=`)/g)!;
  async function ask(call: Call) {
    const reply = (await redis.call(`TIDEGATE.${call}`, "api", "ada")) as unknown[];
    return Object.fromEntries(names.map((name, index) => [name, reply[index]]));
  }

  const check = ["policy", "key", "parts", "crossed"];
  const peek = ["policy", "key", "limits", "plan", "override", "estimated"];
  const omitted = { check, refund: check, peek };
  await assertArrival(ask, omitted, ["check", "refund", "peek"]);
});

/** A thin client keeps these fields of a reservation private, and its settlement has no decision. */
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

      limiter.answers.set("reserve", createSample("reserve", "allowed"));
      await driver.ask("reserve", REQUEST);
      return driver.ask(call, {});
    }

    await assertArrival(ask, driver.name === "typescript" ? {} : OMITTED_IF_THIN);
  });
}
