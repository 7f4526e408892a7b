// The middleware of clients/python must not change how an application behaves on FastAPI, Flask or Django (see
// compare.ts). The applications are in python/. Each runs under a real server: once without a middleware, and once for
// each way to mount it. `npm run test:release` adds the other mounts and policies.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startGroup } from "tidegate-test-support/process-group";
import { isRelease } from "tidegate-test-support/size";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, describe, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { compare, type Limited, POLICIES } from "./compare.ts";
import { type FeatureName, send } from "./features.ts";
import { startUpstream } from "./upstream.ts";

const GUNICORN = "gunicorn --no-control-socket --graceful-timeout=0";
const SERVERS = {
  uvicorn: (port: number) => `uvicorn --port=${port}`,
  threads: (port: number) => `${GUNICORN} --preload --threads=8 -b 127.0.0.1:${port}`,
  gevent: (port: number) => `${GUNICORN} -k gevent -b 127.0.0.1:${port}`,
};

/** A dependency cannot add headers to a route's own `Response`, and runs after the body is parsed. */
const MISSED_BY_DEPENDENCY: FeatureName[] = [
  "wrong JSON",
  "stream",
  "broken stream",
  "compressed by the handler",
  "proxied",
  "proxied and compressed",
  "proxied stream",
  "proxied after 100 Continue",
  "unknown route",
  "the caller leaves",
];
/** These responses lack our headers under both mounts. */
const MISSED_IN_FASTAPI: FeatureName[] = ["preflight", "error", "timeout", "WebSocket"];

type Mount = Pick<Limited, "notLimited" | "isOutsideCors">;
const OUTSIDE: Mount = { isOutsideCors: true };
const DJANGO: Record<string, Mount> = {
  middleware: { notLimited: ["preflight"] },
  decorator: { notLimited: ["preflight", "error", "unknown route"] },
};
const FLASK: Record<string, Mount> = { wsgi: OUTSIDE, hook: { notLimited: ["preflight"] } };

interface Deployment {
  readonly host: string;
  readonly server: keyof typeof SERVERS;
  /** The ways to mount the middleware. */
  readonly mounts: Record<string, Mount>;
  /** The mounts that CI runs. */
  readonly inCi: string[];
}

const DEPLOYMENTS: Deployment[] = [
  {
    host: "fastapi",
    server: "uvicorn",
    mounts: {
      asgi: { notLimited: MISSED_IN_FASTAPI },
      dependency: { notLimited: [...MISSED_IN_FASTAPI, ...MISSED_BY_DEPENDENCY] },
    },
    inCi: ["asgi", "dependency"],
  },
  { host: "flask", server: "threads", mounts: FLASK, inCi: ["wsgi", "hook"] },
  { host: "flask", server: "gevent", mounts: FLASK, inCi: [] },
  { host: "django", server: "threads", mounts: { ...DJANGO, wsgi: OUTSIDE }, inCi: [] },
  {
    host: "django",
    server: "gevent",
    mounts: { ...DJANGO, wsgi: OUTSIDE },
    inCi: ["wsgi", "middleware"],
  },
  { host: "django", server: "uvicorn", mounts: { ...DJANGO, asgi: OUTSIDE }, inCi: ["decorator"] },
];

const [upstream, service] = await Promise.all([startUpstream(), startTidegate(POLICIES)]);
afterAll(() => Promise.all([upstream.stop(), service.stop()]));

/** How an application mounts the middleware. Without these settings it has none. */
interface Limit {
  readonly mount?: string;
  readonly policy?: string;
}

/** Returns the folder and the variables of an application's process. python/common.py reads SETTINGS. */
function processOptionsOf({ server }: Deployment, limit: Limit) {
  const settings = {
    upstream: upstream.url,
    service: `http://127.0.0.1:${service.httpPort}`,
    server,
    ...limit,
  };
  const PYTHONPATH = `${join(ROOT, "clients/python/src")}:${process.env.PYTHONPATH}`;
  return {
    cwd: join(import.meta.dirname, "python"),
    // The fixed seed gives sets the same order in the two processes that are compared.
    env: { ...process.env, PYTHONPATH, PYTHONHASHSEED: "0", SETTINGS: JSON.stringify(settings) },
  };
}

/** Returns the URL of the application, once it answers. */
async function startApplication(scope: Scope, deployment: Deployment, limit: Limit) {
  const port = await freePort();
  const args = `-m ${SERVERS[deployment.server](port)} ${deployment.host}-app:app`.split(" ");
  const options = processOptionsOf(deployment, limit);
  scope.onTestFinished(startGroup("python3", args, options).stop);

  await eventually(() => send(`http://127.0.0.1:${port}/plain`), 60_000);
  return `http://127.0.0.1:${port}`;
}

/** As a program, an application calls itself with its framework's test client, and fails if a request is denied. */
async function runTestClient(deployment: Deployment, limit: Limit): Promise<void> {
  const options = processOptionsOf(deployment, limit);
  await promisify(execFile)("python3", [`${deployment.host}-app.py`], options);
}

function testDeployment(deployment: Deployment): void {
  const { host, mounts, inCi } = deployment;
  const lacks: FeatureName[] =
    host === "fastapi" ? [] : ["timeout", "the caller leaves before the response", "WebSocket"];

  const hostScope = suiteScope();
  let plain: string;
  beforeAll(async () => {
    plain = await startApplication(hostScope, deployment, {});
  });

  for (const mount of isRelease ? Object.keys(mounts) : inCi) {
    for (const policy of isRelease ? ["rate", "queue", "permits"] : ["permits"]) {
      describe(`${mount}: ${policy}`, () => {
        const scope = suiteScope();
        let url: string;
        beforeAll(async () => {
          url = await startApplication(scope, deployment, { mount, policy });
        });

        const holdsPermits = policy === "permits";
        compare(
          { upstream, plain: () => plain, lacks },
          { url: () => url, holdsPermits, ...mounts[mount] },
        );
        if (holdsPermits) {
          test("the test client", () => runTestClient(deployment, { mount, policy }));
        }
      });
    }
  }
}

for (const deployment of DEPLOYMENTS) {
  const { host, server, inCi } = deployment;
  if (!isRelease && inCi.length === 0) continue;

  describe(`${host}, ${server}`, () => testDeployment(deployment));
}
