// Runs the cases of clients/cases.yaml with every client, so that all languages behave alike.
//
// A case is a list of steps, each with its expected result. Most steps go to the client's driver, a program that makes
// the call and prints its result. All clients take each step together, so a case stops or freezes the service only
// once. The steps run in `beforeAll`, and the test of a client only reports its first failure.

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

/** The first field of a step has its name and its arguments. clients/cases.yaml describes them all. */
interface Step extends Fields {
  readonly expect?: Fields;
  readonly times?: number;
  readonly except?: string;
  readonly eventually?: boolean;
  readonly repeatKey?: number;
}

/** One client in one case. */
interface ClientRun {
  readonly driver: Driver;
  /** The default key: the name of the case. */
  readonly key: string;
  readonly startedMs: number;
  /** Its own path at the addresses `counted` and `gathering`. A probe has no policy that would show its sender. */
  readonly path: string;
  /** The port of its application, after the step `serve`. */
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
// The name of a caller is also its token.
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
    let clients: ClientRun[];

    beforeAll(async () => {
      resetProxy();
      await addresses.actions.mend!();

      const startedMs = performance.now();
      clients = drivers.map(
        (driver): ClientRun => ({ driver, key: name, startedMs, path: `/${randomUUID()}` }),
      );

      for (const step of steps) {
        if (typeof step.service === "string") await changeService(step.service);
        else await takeWithAllClients(clients, step);
      }
    });

    for (const [index, driver] of drivers.entries()) {
      test(driver.name, () => assert.ifError(clients[index]!.failure));
    }
  });
}

function resetProxy(): void {
  Object.assign(addresses.proxy, {
    isConnected: true,
    isCut: false,
    isHung: false,
    isDelaying: false,
    delayed: [],
    isWithholding: false,
    withheld: [],
    bodies: [],
  });
}

async function changeService(action: string): Promise<void> {
  addresses.proxy.events = [];
  await addresses.actions[action]!();
}

/** A client that has failed takes no further steps of its case. */
async function takeWithAllClients(clients: readonly ClientRun[], step: Step): Promise<void> {
  const remaining = clients.filter(
    ({ failure, driver }) => !failure && !(step.except && driver.name.startsWith(step.except)),
  );
  if (step.burst) {
    // One at a time: the bursts of the others could keep the service from answering a client, which is an outage.
    for (const client of remaining) await takeAndCheck(client, step);
  } else {
    await Promise.all(remaining.map((client) => takeAndCheck(client, step)));
  }
}

/** Takes a step and checks its result. A failure is kept for the test of that client. */
async function takeAndCheck(client: ClientRun, step: Step): Promise<void> {
  const repeat = async () => {
    for (let count = 0; count < (step.times ?? 1); count += 1) {
      const result = await takeStep(client, step);
      assertHas(result, { error: null, ...step.expect }, JSON.stringify(result).slice(0, 1_000));
    }
  };

  try {
    await (step.eventually ? eventually(repeat) : repeat());
  } catch (error) {
    client.failure = new Error(`${JSON.stringify(step)}\n${error}`);
  }
}

/** Takes one step. Those that are not named here go to the driver. */
async function takeStep(client: ClientRun, step: Step): Promise<Fields> {
  const [name, fields] = Object.entries(step)[0] as [string, Fields];
  switch (name) {
    case "open":
      return client.driver.ask(name, optionsOf(client, fields));
    case "get":
      return getFromApplication(client, fields);
    case "direct":
      return callService(client, fields);
    case "scheduleMany": {
      const scheduling = scheduleMany(client, fields);
      gatheredPathOf(client).blockUntil(scheduling);
      return scheduling;
    }
    case "outcomes":
      return countOutcomes(client);
    case "elapsed":
      return assertElapsed(client, fields);
    case "inFlight":
      return assertCallsInFlight(client, fields);
    case "keys":
      return assertKeys(client, fields);
    case "calls":
      return assertRequestCount(client, fields);
    case "seen":
      return eventsSeenByProxy(client);
    case "sent":
      return lastCallSent(client, fields);
    case "withheld":
      return countWithheld(client);
    default:
      return askDriver(client, name, fields, step.repeatKey);
  }
}

/** Passes a step on with the client's own copies of the policies, and with the default key. */
async function askDriver(
  client: ClientRun,
  name: string,
  fields: Fields,
  repeatKey = 1,
): Promise<Fields> {
  const { driver } = client;
  const isServe = name === "serve";
  const qualify = (part: Fields): Fields => ({
    ...part,
    policy: part.policy && `${driver.name}.${part.policy}`,
    inner: part.inner && `${driver.name}.${part.inner}`,
    requests: (part.requests as Fields[] | undefined)?.map(qualify),
    key: part.policy && !isServe ? String(part.key ?? client.key).repeat(repeatKey) : undefined,
  });

  const result = await driver.ask(name, qualify(fields));
  if (isServe) client.port = Number(result.port);
  return result;
}

/** Calls a route of the service as another process would. `call` has the route's name, and its request. */
async function callService({ driver, key }: ClientRun, call: Fields): Promise<Fields> {
  const [route, request] = Object.entries(call)[0] as [string, Fields];
  const response = await fetch(`${addresses.urls.service}/v1/${route}`, {
    method: "POST",
    headers: { authorization: "Bearer all-permissions", "content-type": "application/json" },
    body: JSON.stringify({ key, ...request, policy: `${driver.name}.${request.policy}` }),
  });
  assert.equal(response.status, 200);
  return (await response.json()) as Fields;
}

function gatheredPathOf(client: ClientRun) {
  return addresses.gatheredPathOf(`${client.path}/v1/batch`);
}

/** The requests that passed the proxy and name a policy of this client. */
function bodiesSentBy({ driver }: ClientRun): string[] {
  return addresses.proxy.bodies.filter((body) => body.includes(`"${driver.name}.`));
}

function assertElapsed({ startedMs }: ClientRun, { atLeastMs }: Fields): Fields {
  const elapsedMs = performance.now() - startedMs;
  assert.ok(elapsedMs >= Number(atLeastMs), `only ${elapsedMs} ms have passed`);
  return {};
}

function assertCallsInFlight(client: ClientRun, { atLeast, atMost }: Fields): Fields {
  const most = gatheredPathOf(client).mostInFlight;
  const isInRange = most >= Number(atLeast) && most <= Number(atMost ?? most);
  assert.ok(isInRange, `${most} calls were in flight at once`);
  return {};
}

/** The application responds with the key that it has counted. */
async function assertKeys(client: ClientRun, keyByForwardedFor: Fields): Promise<Fields> {
  for (const [forwardedFor, key] of Object.entries(keyByForwardedFor)) {
    const { body } = await getFromApplication(client, { forwardedFor });
    assert.equal(body, key, forwardedFor);
  }
  return {};
}

function assertRequestCount(
  client: ClientRun,
  { atMost, plusEachSecond = 0, except }: Fields,
): Fields {
  if (client.driver.name === except) return {};

  const count = bodiesSentBy(client).length;
  const seconds = (performance.now() - client.startedMs) / 1_000;
  const max = Number(atMost) + Number(plusEachSecond) * seconds;
  assert.ok(count > 1 && count <= max, `${count} calls were sent`);
  return {};
}

/** Returns the kinds of events since the service last changed, such as `{ probe: true }`. */
function eventsSeenByProxy(client: ClientRun): Fields {
  const eventsOfClient = addresses.proxy.events.filter(({ path }) => path.startsWith(client.path));
  return Object.fromEntries(eventsOfClient.map(({ kind }) => [kind, true]));
}

function countWithheld(client: ClientRun): Fields {
  return {
    count: addresses.proxy.withheld.filter(({ path }) => path.startsWith(client.path)).length,
  };
}

/** Returns the body of the last call of `method` that contains the text `having`. */
function lastCallSent(client: ClientRun, { method, having, atLeast }: Fields): Fields {
  const calls = bodiesSentBy(client)
    .flatMap((body) => JSON.parse(body).calls)
    .filter((call) => call.method === method)
    .filter((call) => JSON.stringify(call.body).includes(String(having ?? "")));
  assert.ok(calls.length >= Number(atLeast ?? 1), `${calls.length} calls were sent`);
  return calls.at(-1).body;
}

/** Schedules jobs whose work ends at once. They take turns with the requests in `each`. */
async function scheduleMany(client: ClientRun, { count, each }: Fields): Promise<Fields> {
  const requests = each as Fields[];
  client.jobs = Array.from({ length: Number(count) }, () => randomUUID());
  for (const [index, job] of client.jobs.entries()) {
    await takeStep(client, { schedule: { job, ...requests[index % requests.length] } });
    await takeStep(client, { finish: { job } });
  }
  return {};
}

async function countOutcomes({ driver, jobs = [] }: ClientRun): Promise<Fields> {
  const results: Fields[] = [];
  for (const job of jobs) results.push(await driver.ask("job", { job }));
  return {
    allowed: results.filter(({ allowed }) => allowed).length,
    waiting: results.filter(({ allowed, error }) => allowed === undefined && !error).length,
  };
}

/** By default a client calls the service, has all permissions, and has time for a busy machine. */
function optionsOf(
  client: ClientRun,
  { url = ["service"], token = "all-permissions", ...rest }: Fields,
): Fields {
  // A case names its TLS files without their folder.
  for (const file of ["ca", "cert", "key"]) rest[file] &&= TLS_FILES + rest[file];
  const urls = (url as string[]).map(
    (name) => addresses.urls[name] + (["counted", "gathering"].includes(name) ? client.path : ""),
  );
  return { url: urls, token: token ?? undefined, timeoutMs: 20_000, ...rest };
}

/** Returns the status, headers and body of a response of the application. */
async function getFromApplication(
  { port }: ClientRun,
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
    const value = readPath(actual, field);
    if (isPattern(wanted)) {
      assert.match(String(value ?? ""), new RegExp(wanted.slice(1, -1)), `${field} in ${message}`);
    } else if (wanted instanceof Object) {
      assert.deepEqual(Object.keys(value ?? {}).sort(), Object.keys(wanted).sort(), message);
      assertHas(value as Fields, wanted as Fields, message);
    } else {
      assert.equal(value, wanted, `${field} in ${message}`);
    }
  }
}

/** Reads a dotted path such as "limits.0.used". An absent field is null. */
function readPath(fields: Fields, path: string): unknown {
  return path.split(".").reduce<unknown>((parent, name) => Object(parent)[name], fields) ?? null;
}

function isPattern(wanted: unknown): wanted is `/${string}/` {
  return typeof wanted === "string" && /^\/.*\/$/.test(wanted);
}
