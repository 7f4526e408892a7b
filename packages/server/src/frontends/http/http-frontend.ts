// The HTTP frontend: the calls as JSON under /v1. A request passes http-server.ts (the socket), routes.ts (path, caller
// and body), and limiter-routes.ts (the call and its JSON).

import { optionError } from "tidegate/internal/options";
import { checked, optional } from "tidegate-schema";
import type { Frontend } from "../frontend.ts";

/** macOS allows 103 bytes, Linux a few more. */
function validateSocket(field: string, path: unknown): string {
  if (typeof path === "string" && /^\/[^\0]+$/.test(path) && Buffer.byteLength(path) <= 103)
    return path;
  const expected = "an absolute path of at most 103 bytes, such as /run/tidegate/http.sock";
  throw optionError(field, expected, path);
}

const schema = {
  socket: optional(checked(validateSocket, { type: "string", pattern: "^/" }), {
    description:
      "absolute path of a [Unix socket](client.md#one-limit-for-the-processes-of-a-machine) that serves the routes " +
      "of the HTTP port, without TLS",
  }),
};

export const httpFrontend: Frontend<typeof schema> = {
  schema,
  async open(context, { host, ports: { http: port }, reusePort, socket }) {
    const { startHttpServer } = await import("./http-server.ts");
    return startHttpServer(
      context,
      { name: "HTTP", setting: "ports.http", host, port, reusePort },
      socket,
    );
  },
};
