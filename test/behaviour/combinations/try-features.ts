// Finds out by trial which combinations Tidegate rejects, for rejected.slow.test.ts. Each feature is tried with every
// call of the library under every coordination; and under the chosen coordinations also through each frontend of a
// service, and paired with every other feature. A try only asks whether the call is rejected as invalid, not whether it
// is allowed.

import assert from "node:assert/strict";
import {
  type CheckOptions,
  type CoordinationName,
  type Held,
  type Limit,
  type PolicyOptions,
  TidegateError,
} from "tidegate";
import { createClient } from "tidegate-client";
import type { Scope } from "tidegate-test-support/suite-scope";
import { createConfiguration } from "../../../packages/server/src/configuration.ts";
import {
  startTestService,
  TEST_CONFIGURATION,
} from "../../../packages/server/test/service-support.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { createSharedStore } from "../../../packages/tidegate/test/support/shared-store.ts";
import type { Request } from "./draw-history.ts";
import { inMemory, inSlots, libraryWorld } from "./library-worlds.ts";
import { openFrontends } from "./service-frontends.ts";
import { ACCESS, TOKEN } from "./service-world.ts";
import type { Frontend } from "./world.ts";

export const COORDINATIONS = ["local", "central", "hybrid", "gossip"] as const;

const isShared = (name: CoordinationName) => name === "central" || name === "hybrid";

/** The settings of a feature: of the policy, the request, the call, and a forward auth endpoint or rule of Envoy. */
interface Feature {
  readonly policy?: Partial<PolicyOptions>;
  readonly request?: Partial<Request>;
  readonly options?: CheckOptions;
  readonly isList?: boolean;
  readonly proxy?: object;
}

const WINDOW: Limit = { algorithm: "fixed-window", limit: 1_000, window: "1d", name: "day" };
const LOG: Limit = { algorithm: "sliding-log", limit: 1_000, window: "1s", name: "log" };
const QUEUE: Limit = { algorithm: "leaky-bucket", rate: "1000/s", queue: 50, name: "queue" };
const PERMITS: Limit = { algorithm: "concurrency", limit: 1_000, ttl: "1m", name: "jobs" };
const featureOfLimit = (limit: Limit): Feature => ({ policy: { limits: [limit] } });
const featureOfOverride = (override: object) => ({
  policy: { overrides: [{ key: "ann", ...override }] },
});

/** By their names in the table of docs/calls.md. */
const FEATURES: Record<string, Feature> = {
  "any policy": {},

  // Limits
  "`token-bucket`": featureOfLimit({ algorithm: "token-bucket", capacity: 1_000, refill: "1/s" }),
  "`sliding-window`": featureOfLimit({ algorithm: "sliding-window", limit: 1_000, window: "2s" }),
  "`calendar-window`": featureOfLimit({ algorithm: "calendar-window", limit: 1_000, per: "day" }),
  "`sliding-log`": featureOfLimit(LOG),
  "`leaky-bucket`": featureOfLimit(QUEUE),
  "`concurrency`": featureOfLimit(PERMITS),
  "a soft limit": featureOfLimit({ ...WINDOW, name: "soft", soft: true }),
  units: {
    ...featureOfLimit({ ...WINDOW, name: "tokens", unit: "tokens" }),
    request: { cost: { tokens: 2 } },
  },

  // Options of the policy
  "`thresholds`": { policy: { thresholds: { day: [0.001] } } },
  "`shadow`": { policy: { shadow: true } },
  "`blockFor`": { policy: { blockFor: "1s" } },

  // Choices of the request
  "a request's `plan`": { request: { plan: "pro" }, proxy: { plan: "pro" } },
  "a request's `limits`": { request: { limits: [WINDOW] } },

  // Overrides
  "an override's `plan`": featureOfOverride({ plan: "pro" }),
  "an override with a log": featureOfOverride({ limits: [LOG] }),
  "an override with permits": featureOfOverride({ limits: [PERMITS] }),
  "`unlimited`": featureOfOverride({ unlimited: true }),
  "`blocked`": featureOfOverride({ blocked: true }),

  // Forms of the call
  "a list": { isList: true },
  "`id`": { options: { id: "one" } },
  "`chargeDenied`": { options: { chargeDenied: true } },
};

/** One try. `other` is a second feature; only the library gets pairs. */
export interface Try {
  readonly feature: string;
  readonly other: string;
  readonly coordination: CoordinationName;
  readonly frontend: string;
  /** "" if the policy or the configuration is tried. */
  readonly call: string;
  readonly isRejected: boolean;
}

type CallResult = Pick<Try, "frontend" | "call" | "isRejected">;

/** How HTTP, gRPC, the Redis protocol and the admin API reject a request. */
const REJECTION = /invalid-request|INVALID_ARGUMENT|ReplyError: ERR|^Error: 400/;

/** Returns the policy, the requests and the options that have one feature, or two. */
function combine(a: Feature, b: Feature = {}) {
  const limits = [WINDOW, ...(a.policy?.limits ?? []), ...(b.policy?.limits ?? [])];
  const web = { plans: { pro: [WINDOW] }, ...a.policy, ...b.policy, limits };
  const request = { policy: "web", key: "ann", ...a.request, ...b.request };
  const requests = a.isList || b.isList ? [request, { ...request, key: "bob" }] : request;
  return { policies: { web }, request, requests, options: { ...a.options, ...b.options } };
}

type Combination = ReturnType<typeof combine>;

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

  const options = () => ({ ...given, id: given.id && `${given.id}-${ids++}` });
  const { cost: _, ...key } = request;
  let held: Held | undefined;
  const calls = {
    check: () => frontend.check!(requests, options()),
    peek: () => frontend.peek!(request),
    usage: () => frontend.usage!(key),
    async reserve() {
      const { id } = await frontend.reserve!(requests, { id: options().id, ttl: "1000ms" });
      held = { id, requests: [requests].flat() };
    },
    extend: () => frontend.extend!(held!),
    settle: () => frontend.settle!(held!, 1),
    schedule: () => frontend.schedule!(requests, undefined, { retry: false }),
    refund: () => frontend.refund!(request),
    block: () => frontend.block!(key, "1000ms"),
    reset: () => frontend.reset!(frontend.can === undefined ? key : { policy: "web", key: "ann" }),
  };

  const tries = [];
  for (const [call, attempt] of Object.entries(calls)) {
    const lacksReservation = held === undefined && ["extend", "settle"].includes(call);
    if (!(call in frontend) || lacksReservation) continue;

    const isRejected = await rejects(() => finish<unknown>(attempt()));
    tries.push({ frontend: frontend.name, call, isRejected });
  }
  return tries;
}

async function tryLibrary(coordination: CoordinationName, combination: Combination) {
  const kind = libraryWorld(coordination, 1, isShared(coordination) ? inSlots : inMemory);
  const opening = kind.open(combination.policies, 1);
  if (await rejects(() => opening)) return [{ frontend: "library", call: "", isRejected: true }];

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
  // Before that, a gossip node has no usage to show.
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
    tries.push({ frontend, call: "", isRejected });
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
  const isPolicyRejected = alone[0]?.call === "";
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
