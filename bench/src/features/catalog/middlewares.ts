// The features of the middlewares, and the cases that they make with each framework.

import { concurrency, type PolicyOptions } from "tidegate";
import { freePort } from "tidegate-test-support/free-port";
import { type Contender, startContender } from "../../process/contender.ts";
import { IS_TRIAL } from "../../process/trial.ts";
import {
  addressOf,
  alone,
  type Case,
  type Expectation,
  type Input,
  keys,
  type Open,
  PLAIN,
  plainPolicy,
  rateOf,
  type Setting,
  titleOf,
} from "../case.ts";
import {
  type Application,
  EXPRESS,
  FASTIFY,
  FETCH,
  HONO,
  HONO_FETCH,
  KOA,
  NEXT,
  type Route,
  type SharedOptions,
} from "../interfaces/frameworks.ts";
import {
  callInProcess,
  EXPRESS_IN_REDIS,
  EXPRESS_SOCKETS,
  HONO_SOCKETS,
  type Host,
  inProcess,
  SOCKET_IO,
  WS,
} from "../interfaces/hosts.ts";
import { type Caller, FAILED } from "../interfaces/http.ts";
import type { Target } from "../table.ts";
import { FEW, MANY } from "./inputs.ts";

interface Feature {
  readonly name: string;
  readonly hosts: readonly Host[];
  readonly expects?: Expectation;
  readonly policy?: (limit: number) => PolicyOptions;
  readonly options?: Partial<SharedOptions>;
  readonly route?: Partial<Route>;
  readonly caller?: (index: number) => Caller;
  readonly hasPeer?: boolean;
  /** Whether Express and Hono also run it on the large input. */
  readonly hasManyKeys?: boolean;
  readonly targets?: ReadonlyMap<Host, Target>;
}

/** A case whose application can also be started in a process of its own. */
export interface MiddlewareCase extends Case {
  createApplication(setting: Setting, isPeer: boolean): Promise<Application>;
}

const APPLICATION = new URL("../application.ts", import.meta.url);
const HEADERS = { host: "shop.example" };

const [express, fastify, koa] = [inProcess(EXPRESS), inProcess(FASTIFY), inProcess(KOA)];
const hono = inProcess(HONO);
const web = [HONO_FETCH, FETCH, NEXT].map(inProcess);
const FRAMEWORKS = [express, fastify, koa, hono, ...web];
const HTTP_SOCKETS = [EXPRESS_SOCKETS, HONO_SOCKETS];
const MESSAGES = [WS, SOCKET_IO];

const directCaller = (index: number) => ({ address: addressOf(index), headers: HEADERS });

function targets(atMost: number, of: Target["of"], hosts: readonly Host[]): [Host, Target][] {
  return hosts.map((host) => [host, { atMost, of }]);
}

const REFUND_TARGETS = new Map([
  ...targets(4, "plain", [express, fastify, hono, ...web]),
  ...targets(1, "peer", HTTP_SOCKETS),
]);

const PLAIN_CHECK: Feature = {
  name: PLAIN,
  hasManyKeys: true,
  hosts: [...FRAMEWORKS, ...HTTP_SOCKETS, ...MESSAGES],
  hasPeer: true,
};

const FEATURES: readonly Feature[] = [
  PLAIN_CHECK,
  {
    name: "denial",
    hosts: [...FRAMEWORKS, ...MESSAGES],
    expects: "denied",
    hasPeer: true,
    targets: new Map(targets(1.2, "plain", [hono])),
  },
  {
    name: "`refundWhen`, kept",
    hasManyKeys: true,
    hosts: [...FRAMEWORKS, ...HTTP_SOCKETS, ...MESSAGES, EXPRESS_IN_REDIS],
    route: { refunds: true },
    hasPeer: true,
    targets: new Map([...REFUND_TARGETS, ...targets(2, "plain", [EXPRESS_IN_REDIS])]),
  },
  {
    name: "`refundWhen`, refunded",
    hosts: [express, hono, ...HTTP_SOCKETS, EXPRESS_IN_REDIS],
    expects: "returned",
    route: { refunds: true, status: FAILED },
    hasPeer: true,
    targets: REFUND_TARGETS,
  },
  {
    name: "concurrency",
    hasManyKeys: true,
    hosts: [...FRAMEWORKS, ...MESSAGES],
    expects: "returned",
    policy: (limit) => ({ limits: [concurrency({ limit, ttl: "30s" })] }),
    targets: new Map([
      ...targets(4, "plain", [express, fastify]),
      ...targets(3.5, "plain", [hono, ...web]),
    ]),
  },
  {
    name: "`plan` and `skip`",
    hosts: [express, hono],
    policy: (limit) => ({ limits: [rateOf(1)], plans: { pro: [rateOf(limit)] } }),
    options: { plan: () => "pro", skip: () => false },
  },
  { name: "two policies", hosts: [express, hono], options: { policy: ["api", "second"] } },
  {
    name: "behind a proxy",
    hosts: [express, hono],
    caller: (index) => ({
      address: "10.0.0.7",
      headers: { ...HEADERS, "x-forwarded-for": addressOf(index) },
    }),
  },
];

/** The process that serves the cases over sockets. It ends with this one. */
let applications: Contender | undefined;

function inputsOf({ hasManyKeys }: Feature, host: Host): Input[] {
  if (host.connect !== undefined) return [keys(1)];
  if (host === EXPRESS_IN_REDIS) return [alone(FEW), FEW];
  return hasManyKeys && (host === express || host === hono) ? [FEW, MANY] : [FEW];
}

function toCase(feature: Feature, host: Host, input: Input): MiddlewareCase {
  const { policy = plainPolicy, caller = directCaller } = feature;
  const { peer, create } = host.framework;
  // Otherwise, the units would come back before a trial has used them up.
  const isSlow = IS_TRIAL && feature.expects === "returned";
  const route = { status: 200, refunds: false, isSlow, ...feature.route };

  async function createApplication(setting: Setting, isPeer: boolean): Promise<Application> {
    if (isPeer) return peer!.create(setting.limit, route);
    const policies = { api: policy(setting.limit), second: plainPolicy(setting.limit) };
    const limiter = await host.store.open(policies, setting);
    return create({ limiter, policy: "api", ...feature.options }, route);
  }

  const open = (isPeer: boolean): Open => {
    return async (setting) => {
      if (host.connect === undefined) {
        const callers = setting.keys.map((_, index) => caller(index));
        return { call: callInProcess(await createApplication(setting, isPeer), callers, route) };
      }
      const title = titleOf(measured);
      applications ??= await startContender("applications", APPLICATION, [setting.checkout]);
      const port = await freePort();
      const { pid } = await applications.measure({ title, isPeer, setting, port });
      return { call: await host.connect(port, route), serverPid: pid! };
    };
  };

  const hasPeer = feature.hasPeer && peer !== undefined && (peer.canRefund || !route.refunds);
  const measured: MiddlewareCase = {
    feature: feature.name,
    via: host,
    input,
    expects: feature.expects,
    open: open(false),
    peer: hasPeer ? { name: peer.name, open: open(true) } : undefined,
    plain: feature === PLAIN_CHECK ? undefined : toCase(PLAIN_CHECK, host, input),
    target: input === MANY ? undefined : feature.targets?.get(host),
    createApplication,
  };
  return measured;
}

export const MIDDLEWARE_CASES = FEATURES.flatMap((feature) =>
  feature.hosts.flatMap((host) =>
    inputsOf(feature, host).map((input) => toCase(feature, host, input)),
  ),
);
