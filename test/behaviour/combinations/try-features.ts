// Finds out by trial which combinations Tidegate rejects, for rejected.slow.test.ts. Each feature is tried with every
// call of the library under every coordination; and under the chosen coordinations also through each frontend of a
// service, and paired with every other feature. A try only asks whether the call is rejected as invalid, not whether it
// is allowed.

import assert from "node:assert/strict";
import { type CoordinationName, type Held, TidegateError } from "tidegate";
import { createClient } from "tidegate-client";
import type { Scope } from "tidegate-test-support/suite-scope";
import { createConfiguration } from "../../../packages/server/src/configuration.ts";
import {
  startTestService,
  TEST_CONFIGURATION,
} from "../../../packages/server/test/service-support.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { createSharedStore } from "../../../packages/tidegate/test/support/shared-store.ts";
import { type Combination, combine, FEATURES, type Feature } from "./features.ts";
import { inMemory, inSlots, libraryWorld } from "./library-worlds.ts";
import { openFrontends } from "./service-frontends.ts";
import { ACCESS, TOKEN } from "./service-world.ts";
import type { Frontend } from "./world.ts";

export const COORDINATIONS = ["local", "central", "hybrid", "gossip"] as const;

const isShared = (name: CoordinationName) => name === "central" || name === "hybrid";

/** The `call` of a try that only creates the policy, or reads the configuration. */
const NO_CALL = "";

/** One try. `other` is a second feature; only the library gets pairs. */
export interface Try {
  readonly feature: string;
  readonly other: string;
  readonly coordination: CoordinationName;
  readonly frontend: string;
  /** The name of a method, or NO_CALL. */
  readonly call: string;
  readonly isRejected: boolean;
}

type CallResult = Pick<Try, "frontend" | "call" | "isRejected">;

/** How HTTP, gRPC, the Redis protocol and the admin API reject a request. */
const REJECTION = /invalid-request|INVALID_ARGUMENT|ReplyError: ERR|^Error: 400/;

/** Resolves to whether a try is rejected. Any other error is a fault. */
async function rejects(attempt: () => Promise<unknown>): Promise<boolean> {
  try {
    await attempt();
    return false;
  } catch (error) {
    const isInvalid = error instanceof TidegateError && error.code.startsWith("INVALID_");
    if (isInvalid || REJECTION.test(`${error}`)) return true;
    throw error;
  }
}

/** Makes each id unique, so that no call is answered as a repetition. */
let ids = 0;

/** Makes each call that a frontend has. */
async function tryCalls(
  frontend: Frontend,
  { request, requests, options: given }: Combination,
  finish: <Result>(call: Promise<Result>) => Promise<Result>,
): Promise<CallResult[]> {
  if (frontend.can?.([requests].flat(), given.id) === false) return [];

  const tries: CallResult[] = [];
  async function tryCall(call: string, attempt: () => Promise<unknown>): Promise<void> {
    if (!(call in frontend)) return;
    const isRejected = await rejects(() => finish(attempt()));
    tries.push({ frontend: frontend.name, call, isRejected });
  }

  const options = () => ({ ...given, id: given.id && `${given.id}-${ids++}` });
  const { cost: _, ...key } = request;
  await tryCall("check", () => frontend.check!(requests, options()));
  await tryCall("peek", () => frontend.peek!(request));
  await tryCall("usage", () => frontend.usage!(key));

  let held: Held | undefined;
  await tryCall("reserve", async () => {
    const { id } = await frontend.reserve!(requests, { id: options().id, ttl: "1000ms" });
    held = { id, requests: [requests].flat() };
  });
  if (held !== undefined) {
    await tryCall("extend", () => frontend.extend!(held!));
    await tryCall("settle", () => frontend.settle!(held!, 1));
  }

  await tryCall("schedule", () => frontend.schedule!(requests, undefined, { retry: false }));
  await tryCall("refund", () => frontend.refund!(request));
  await tryCall("block", () => frontend.block!(key, "1000ms"));

  // A frontend that cannot express every request resets the bare key, without a plan or limits.
  const expressesEveryRequest = frontend.can === undefined;
  const keyToReset = expressesEveryRequest ? key : { policy: "web", key: "ann" };
  await tryCall("reset", () => frontend.reset!(keyToReset));
  return tries;
}

async function tryLibrary(coordination: CoordinationName, combination: Combination) {
  const kind = libraryWorld(coordination, 1, isShared(coordination) ? inSlots : inMemory);
  const opening = kind.open(combination.policies, 1);
  if (await rejects(() => opening))
    return [{ frontend: "library", call: NO_CALL, isRejected: true }];

  const world = await opening;
  const tries = await tryCalls(
    { ...world.frontends[0]!, name: "library" },
    combination,
    world.finish,
  );
  await world.close();
  return tries;
}

async function openService(context: Scope, coordination: CoordinationName) {
  const peers = { port: 0, members: ["127.0.0.1:1"], secret: "a secret of the test" };
  const settings = {
    ports: { http: 0, grpc: 0, admin: 0 },
    resp: { port: 0 },
    access: ACCESS,
    coordination,
    ...(coordination === "gossip" && { peers }),
    ...(isShared(coordination) && { store: "redis://replaced" }),
  };
  // The address only satisfies the validation. With it, the service would keep its changes in Redis.
  const configure = async (extraSettings: object) => {
    return {
      ...(await createConfiguration({ ...settings, ...extraSettings })),
      store: TEST_CONFIGURATION.store,
    };
  };

  const clock = createManualClock();
  const ports = isShared(coordination) ? { clock, store: createSharedStore(clock) } : {};
  const first = await configure({ policies: combine({}).policies });
  const { service } = await startTestService(context, first, ports);
  // A gossip node shows no usage until it is ready.
  assert.ok(await service.ready());

  const url = `http://127.0.0.1:${service.addresses.http.port}`;
  const client = createClient({ url, token: TOKEN, timeout: "1m", telemetry: { onWarning() {} } });
  const { frontends, close } = openFrontends(service, TOKEN);
  // A proxy is rejected by the configuration, not by a call; tryService() tries that.
  const withoutProxies = frontends.filter(
    ({ name }) => name !== "forward auth" && name !== "Envoy",
  );
  const closeAll = () => client.close().finally(close);
  return {
    service,
    configure,
    frontends: [...withoutProxies, { ...client, name: "the client" }],
    close: closeAll,
  };
}

type OpenService = Awaited<ReturnType<typeof openService>>;

/** Tries a feature in the configuration of each proxy, and then with the calls of the other frontends. */
async function tryService(opened: OpenService, feature: Feature) {
  const { service, configure, frontends } = opened;
  const combination = combine(feature);
  const { policies } = combination;
  const use = { policy: "web", ...feature.proxy };
  const proxies = {
    "forward auth": { forwardAuth: { web: { ...use, key: "ip" } } },
    Envoy: { envoy: { domains: { edge: { descriptors: [{ ...use, key: "user" }] } } } },
  };

  const tries = [];
  for (const [frontend, settings] of Object.entries(proxies)) {
    const isRejected = await rejects(() => configure({ policies, ...settings }));
    tries.push({ frontend, call: NO_CALL, isRejected });
  }

  await service.reload({ configuration: await configure({ policies }) });
  // Only JSON can send an option that the service does not have.
  const isJson = ({ name }: Frontend) => name === "HTTP" || name === "the client";
  const capable = combination.options.chargeDenied ? frontends.filter(isJson) : frontends;
  for (const frontend of capable)
    tries.push(...(await tryCalls(frontend, combination, (call) => call)));
  return tries;
}

/** Tries a feature alone. Given a service, also tries it there, and paired with each of `partners`. */
async function tryFeature(
  feature: string,
  partners: readonly string[],
  { coordination, service }: { coordination: CoordinationName; service: OpenService | undefined },
): Promise<Try[]> {
  const settings = FEATURES[feature]!;
  const toTries = (results: CallResult[], other = ""): Try[] =>
    results.map((result) => ({ feature, other, coordination, ...result }));

  const alone = await tryLibrary(coordination, combine(settings));
  const tries = toTries(alone);
  const isPolicyRejected = alone.some(({ call }) => call === NO_CALL);
  if (service === undefined || isPolicyRejected) return tries;

  tries.push(...toTries(await tryService(service, settings)));
  for (const other of partners) {
    const paired = await tryLibrary(coordination, combine(settings, FEATURES[other]));
    tries.push(...toTries(paired, other));
  }
  return tries;
}

/** @param inFull the coordinations under which the frontends, and pairs of features, are tried too. */
export async function tryFeatures(
  context: Scope,
  inFull: readonly CoordinationName[],
): Promise<Try[]> {
  const tries: Try[] = [];
  const features = Object.keys(FEATURES);
  for (const coordination of COORDINATIONS) {
    const service = inFull.includes(coordination)
      ? await openService(context, coordination)
      : undefined;
    for (const [index, feature] of features.entries()) {
      // Each pair is tried once. The first feature, "any policy", adds nothing to another.
      const partners = features.slice(1, index);
      tries.push(...(await tryFeature(feature, partners, { coordination, service })));
    }
    if (service) await service.close();
  }
  return tries;
}
