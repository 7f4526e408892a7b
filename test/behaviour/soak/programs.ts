// The two programs that a node of the soak can run, with a client for each of their frontends.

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
  /** The first frontend has `usage`. */
  connect(
    process: TidegateProcess,
    respPort: number,
  ): { readonly frontends: readonly Frontend[]; closeFrontends(): Promise<void> };
}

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
      return json as never;
    };

    // Each method of the limiter becomes a POST with its arguments; see application.ts.
    const methods = ["check", "peek", "usage", "reserve", "settle", "extend", "refund"].map(
      (method) => [method, (...given: unknown[]) => post(`/limiter/${method}`, given)],
    );
    const middleware: Frontend = {
      name: "middleware",
      can: (requests, id) => requests.length === 1 && id === undefined,
      check: (request) => post("/limited", request),
    };

    return {
      frontends: [{ name: "library", ...Object.fromEntries(methods) }, middleware],
      closeFrontends: async () => agent.destroy(),
    };
  },
};
