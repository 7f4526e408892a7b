// Runs clients/cases.yaml with every client. All clients take each step together, so the service fails only once.

import assert from "node:assert/strict";
import { hash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { eventually } from "tidegate-test-support/eventually";
import { afterAll, beforeAll, describe, test } from "vitest";
import { parse } from "yaml";
import { read } from "../../tidy/repository-files.ts";
import { startAddresses, TLS_FILES } from "./addresses.ts";
import { type Driver, type Fields, startDrivers } from "./drivers.ts";

/** The first field of a step has its name and its arguments. clients/README.md describes them all. */
interface Step extends Fields {
  readonly expect?: Fields;
  readonly times?: number;
  readonly eventually?: boolean;
  readonly repeatKey?: number;
}

/** One client in one case. */
interface Run {
  readonly driver: Driver;
  /** The default key: the name of the case. */
  readonly key: string;
  readonly startedMs: number;
  /** Its own path at the addresses `counted` and `gathering`. A probe has no policy that would show its sender. */
  readonly path: string;
  port?: number;
  /** The names of the jobs of the last step `scheduleMany`. */
  jobs?: string[];
  failure?: Error;
}

const table: { policies: Fields; callers: Fields; cases: Record<string, Step[]> } = parse(
  read("clients/cases.yaml"),
  { merge: true },
);

const drivers = startDrivers();
afterAll(() => {
  for (const driver of drivers) driver.stop();
});

// Each client has its own copy of each policy.
const policies = drivers.flatMap((driver) =>
  Object.entries(table.policies).map(([name, policy]) => [`${driver.name}.${name}`, policy]),
);
const callers = Object.entries(table.callers).map(([token, permissions]) => [
  token,
  { tokenHash: `sha256:${hash("sha256", token)}`, permissions },
]);
const addresses = await startAddresses({
  policies: Object.fromEntries(policies),
  access: { callers: Object.fromEntries(callers) },
});
afterAll(() => addresses.close());

for (const [name, steps] of Object.entries(table.cases)) {
  describe(name, () => {
    let runs: Run[];

    beforeAll(async () => {
      Object.assign(addresses.proxy, {
        isConnected: true,
        isCut: false,
        isHung: false,
        bodies: [],
      });

      const startedMs = performance.now();
      runs = drivers.map(
        (driver): Run => ({ driver, key: name, startedMs, path: `/${randomUUID()}` }),
      );

      for (const step of steps) {
        if (typeof step.service === "string") await changeService(step.service);
        else await takeWithAllClients(runs, step);
      }
    });

    for (const [index, driver] of drivers.entries()) {
      test(driver.name, () => assert.ifError(runs[index]!.failure));
    }
  });
}

async function changeService(action: string): Promise<void> {
  addresses.proxy.events = [];
  await addresses.actions[action]!();
}

/** A client that has failed takes no further steps of its case. */
async function takeWithAllClients(runs: readonly Run[], step: Step): Promise<void> {
  const remaining = runs.filter((run) => run.failure === undefined);
  if (step.burst) {
    // One at a time: the bursts of the others could keep the service from answering a client, which is an outage.
    for (const run of remaining) await attempt(run, step);
  } else {
    await Promise.all(remaining.map((run) => attempt(run, step)));
  }
}

/** Takes a step and checks its result. A failure is kept for the test of that client. */
async function attempt(run: Run, step: Step): Promise<void> {
  const repeat = async () => {
    for (let count = 0; count < (step.times ?? 1); count += 1) {
      const result = await take(run, step);
      assertHas(result, { error: null, ...step.expect }, JSON.stringify(result).slice(0, 1_000));
    }
  };

  try {
    await (step.eventually ? eventually(repeat) : repeat());
  } catch (error) {
    run.failure = new Error(`${JSON.stringify(step)}\n${error}`);
  }
}

/** Takes one step. Those that are not named here go to the driver. */
async function take(run: Run, step: Step): Promise<Fields> {
  const [name, given] = Object.entries(step)[0] as [string, Fields];
  switch (name) {
    case "open":
      return run.driver.ask(name, optionsOf(run, given));
    case "get":
      return request(run, given);
    case "scheduleMany": {
      const scheduling = scheduleMany(run, given);
      gatheredPathOf(run).blockUntil(scheduling);
      return scheduling;
    }
    case "outcomes":
      return countOutcomes(run);
    case "inFlight":
      return assertCallsInFlight(run, given);
    case "keys":
      return assertKeys(run, given);
    case "calls":
      return assertRequestCount(run, given);
    case "seen":
      return eventsSeenByProxy(run);
    case "sent":
      return lastCallSent(run, given);
    default:
      return askDriver(run, name, given, step.repeatKey);
  }
}

/** Passes a step on with the client's own copies of the policies, and with the default key. */
async function askDriver(run: Run, name: string, given: Fields, repeatKey = 1): Promise<Fields> {
  const { driver } = run;
  const isServe = name === "serve";
  const complete = (one: Fields): Fields => ({
    ...one,
    policy: one.policy && `${driver.name}.${one.policy}`,
    inner: one.inner && `${driver.name}.${one.inner}`,
    requests: (one.requests as Fields[] | undefined)?.map(complete),
    key: one.policy && !isServe ? String(one.key ?? run.key).repeat(repeatKey) : undefined,
  });

  const result = await driver.ask(name, complete(given));
  if (isServe) run.port = Number(result.port);
  return result;
}

function gatheredPathOf(run: Run) {
  return addresses.gatheredPathOf(`${run.path}/v1/batch`);
}

/** The requests that passed the proxy and name a policy of this client. */
function bodiesSentBy({ driver }: Run): string[] {
  return addresses.proxy.bodies.filter((body) => body.includes(`"${driver.name}.`));
}

function assertCallsInFlight(run: Run, { atLeast, atMost }: Fields): Fields {
  const most = gatheredPathOf(run).mostInFlight;
  const isInRange = most >= Number(atLeast) && most <= Number(atMost ?? most);
  assert.ok(isInRange, `${most} calls were in flight at once`);
  return {};
}

/** The application responds with the key that it has counted. */
async function assertKeys(run: Run, keyByForwardedFor: Fields): Promise<Fields> {
  for (const [forwardedFor, key] of Object.entries(keyByForwardedFor)) {
    const { body } = await request(run, { forwardedFor });
    assert.equal(body, key, forwardedFor);
  }
  return {};
}

function assertRequestCount(run: Run, { atMost, plusEachSecond }: Fields): Fields {
  const count = bodiesSentBy(run).length;
  const seconds = (performance.now() - run.startedMs) / 1_000;
  const max = Number(atMost) + Number(plusEachSecond) * seconds;
  assert.ok(count > 1 && count <= max, `${count} calls were sent`);
  return {};
}

function eventsSeenByProxy(run: Run): Fields {
  const own = addresses.proxy.events.filter(({ path }) => path.startsWith(run.path));
  return Object.fromEntries(own.map(({ kind }) => [kind, true]));
}

/** Returns the body of the last call of `method` that contains the text `having`. */
function lastCallSent(run: Run, { method, having, atLeast }: Fields): Fields {
  const calls = bodiesSentBy(run)
    .flatMap((body) => JSON.parse(body).calls)
    .filter((call) => call.method === method)
    .filter((call) => JSON.stringify(call.body).includes(String(having ?? "")));
  assert.ok(calls.length >= Number(atLeast ?? 1), `${calls.length} calls were sent`);
  return calls.at(-1).body;
}

/** Schedules jobs whose work ends at once. They take turns with the requests in `each`. */
async function scheduleMany(run: Run, { count, each }: Fields): Promise<Fields> {
  const requests = each as Fields[];
  run.jobs = Array.from({ length: Number(count) }, () => randomUUID());
  for (const [index, job] of run.jobs.entries()) {
    await take(run, { schedule: { job, ...requests[index % requests.length] } });
    await take(run, { finish: { job } });
  }
  return {};
}

async function countOutcomes({ driver, jobs = [] }: Run): Promise<Fields> {
  const results: Fields[] = [];
  for (const job of jobs) results.push(await driver.ask("job", { job }));
  return {
    allowed: results.filter(({ allowed }) => allowed).length,
    waiting: results.filter(({ allowed, error }) => allowed === undefined && !error).length,
  };
}

/** By default a client calls the service, has all permissions, and has time for a busy machine. */
function optionsOf(
  run: Run,
  { url = ["service"], token = "all-permissions", ...rest }: Fields,
): Fields {
  for (const file of ["ca", "cert", "key"]) rest[file] &&= TLS_FILES + rest[file];
  const urls = (url as string[]).map(
    (name) => addresses.urls[name] + (["counted", "gathering"].includes(name) ? run.path : ""),
  );
  return { url: urls, token: token ?? undefined, timeoutMs: 20_000, ...rest };
}

/** Returns the status, headers and body of a response of the application. */
async function request(
  { port }: Run,
  { path = "/", forwardedFor, accept = "*/*" }: Fields,
): Promise<Fields> {
  const forwarded = forwardedFor ? { "x-forwarded-for": forwardedFor as string } : {};
  const headers = { ...forwarded, accept: accept as string };
  const sent = get(`http://127.0.0.1:${port}${path}`, { headers, agent: false });
  const [response] = await once(sent, "response");

  // The body of /hold ends only with a later step.
  let body: string | undefined;
  if (path === "/hold") response.resume();
  else body = await text(response);

  const isJson = response.headers["content-type"]?.includes("json");
  return {
    ...response.headers,
    status: response.statusCode,
    body: isJson ? JSON.parse(body!) : body,
  };
}

/**
 * Compares the expected fields with a result. A field's name may be a dotted path. Null also matches an absent field,
 * and a text between slashes is a pattern. A nested object must have exactly the expected fields.
 */
function assertHas(actual: Fields, expected: Fields, message: string): void {
  for (const [field, wanted] of Object.entries(expected)) {
    const value =
      field.split(".").reduce<unknown>((one, name) => Object(one)[name], actual) ?? null;
    if (typeof wanted === "string" && /^\/.*\/$/.test(wanted)) {
      assert.match(String(value ?? ""), new RegExp(wanted.slice(1, -1)), `${field} in ${message}`);
    } else if (wanted instanceof Object) {
      assert.deepEqual(Object.keys(value ?? {}).sort(), Object.keys(wanted).sort(), message);
      assertHas(value as Fields, wanted as Fields, message);
    } else {
      assert.equal(value, wanted, `${field} in ${message}`);
    }
  }
}
