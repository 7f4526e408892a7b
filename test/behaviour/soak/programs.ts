// The two programs that a node of the soak can run: the service, and an application that embeds the library.
//
// A frontend is one way to call a node, such as HTTP, gRPC or a middleware. All frontends share one interface, so the
// traffic can choose among them at random.

import assert from "node:assert/strict";
import { Agent } from "node:http";
import { fileURLToPath } from "node:url";
import { createClient } from "tidegate-client";
import { TIDEGATE_COMMAND, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { createHttpClient } from "../../../packages/server/test/service-support.ts";
import { openFrontends } from "../combinations/service-frontends.ts";
import type { Frontend } from "../combinations/world.ts";

export const TOKEN = "a-token-for-the-callers-of-the-soak";

export interface Program {
  /** The arguments of Node. */
  readonly command: readonly string[];
  /** Opens the frontends of a running node. The first of them supports `usage`. */
  connect(
    process: TidegateProcess,
    respPort: number,
  ): { readonly frontends: readonly Frontend[]; closeFrontends(): Promise<void> };
}

/** The service, called over its protocols and through tidegate-client. */
export const SERVICE: Program = {
  command: [TIDEGATE_COMMAND],
  connect({ httpPort, grpcPort, adminPort }, respPort) {
    const addresses = {
      http: { port: httpPort },
      grpc: { port: grpcPort },
      admin: { port: adminPort },
      resp: { host: "127.0.0.1", port: respPort },
    };
    const { frontends, close } = openFrontends({ addresses }, TOKEN);

    const client = createClient({
      // The service never gets the units that a client counts by itself, so the audit could not find them.
      onServiceFailure: "allow",
      url: `http://127.0.0.1:${httpPort}`,
      token: TOKEN,
      timeout: "10s",
      telemetry: { onWarning() {} },
    });

    return {
      frontends: [...frontends, { ...client, name: "client" }],
      async closeFrontends() {
        close();
        await client.close();
      },
    };
  },
};

const LIMITER_METHODS = ["check", "peek", "usage", "reserve", "settle", "extend", "refund"];

/** The program in application.ts, which exposes its limiter and one limited route over HTTP. */
export const APPLICATION: Program = {
  command: [
    "--conditions=@tidegate/source",
    fileURLToPath(new URL("./application.ts", import.meta.url)),
  ],
  connect({ httpPort }) {
    const agent = new Agent({ keepAlive: true, timeout: 2_000 });
    const http = createHttpClient(httpPort);
    const post = async (path: string, body: object) => {
      const { status, json, text } = await http("POST", path, body, { agent });
      assert.equal(status, 200, text);
      // The type of the result depends on the method, so `never` stands in for all of them.
      return json as never;
    };

    // Each method of the limiter becomes a POST with its arguments; see application.ts.
    const methods = LIMITER_METHODS.map((method) => [
      method,
      (...args: unknown[]) => post(`/limiter/${method}`, args),
    ]);
    const library: Frontend = { name: "library", ...Object.fromEntries(methods) };

    const middleware: Frontend = {
      name: "middleware",
      // A middleware checks a single request, and has no request id.
      can: (requests, id) => requests.length === 1 && id === undefined,
      check: (request) => post("/limited", request),
    };

    return {
      frontends: [library, middleware],
      closeFrontends: async () => agent.destroy(),
    };
  },
};
