// FastAPI, Flask and Django with clients/python. `npm run test:release` adds kinds of limits, and versions of Python.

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

const releasePythons = isRelease ? process.env.TIDEGATE_TEST_PYTHONS : undefined;
const PYTHONS: { name: string; program: string; directory: string | undefined }[] = releasePythons
  ? JSON.parse(releasePythons)
  : [{ name: "python", program: "python3", directory: process.env.PYTHONPATH }];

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

for (const { name, program, directory } of PYTHONS) {
  for (const { host, server, mounts, inCi } of DEPLOYMENTS) {
    if (!releasePythons && inCi.length === 0) continue;

    const optionsOf = (own: object) => {
      const settings = {
        upstream: upstream.url,
        service: `http://127.0.0.1:${service.httpPort}`,
        server,
        ...own,
      };
      const PYTHONPATH = `${join(ROOT, "clients/python/src")}:${directory}`;
      return {
        cwd: join(import.meta.dirname, "python"),
        env: {
          ...process.env,
          PYTHONPATH,
          PYTHONHASHSEED: "0",
          SETTINGS: JSON.stringify(settings),
        },
      };
    };
    const serve = async (scope: Scope, own: object) => {
      const port = await freePort();
      const command = `-m ${SERVERS[server](port)} ${host}-app:app`.split(" ");
      scope.onTestFinished(startGroup(program, command, optionsOf(own)).stop);
      await eventually(() => send(`http://127.0.0.1:${port}/plain`), 60_000);
      return `http://127.0.0.1:${port}`;
    };

    describe(`${name}, ${host}, ${server}`, () => {
      const lacks: FeatureName[] =
        host === "fastapi" ? [] : ["timeout", "the caller leaves before the response", "WebSocket"];

      const hostScope = suiteScope();
      let plain: string;
      beforeAll(async () => {
        plain = await serve(hostScope, {});
      });

      for (const mount of releasePythons ? Object.keys(mounts) : inCi) {
        for (const policy of releasePythons ? ["rate", "queue", "permits"] : ["permits"]) {
          describe(`${mount}: ${policy}`, () => {
            const scope = suiteScope();
            let url: string;
            beforeAll(async () => {
              url = await serve(scope, { mount, policy });
            });

            compare(
              { upstream, plain: () => plain, lacks },
              { url: () => url, holdsPermits: policy === "permits", ...mounts[mount] },
            );

            if (policy === "permits") {
              test("the test client", async () => {
                await promisify(execFile)(
                  program,
                  [`${host}-app.py`],
                  optionsOf({ mount, policy }),
                );
              });
            }
          });
        }
      }
    });
  }
}
