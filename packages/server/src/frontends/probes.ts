// The health probes, the same on the HTTP port and the admin port.

import { NO_STORE, sendBody } from "../net/http/answer.ts";
import { get, type HttpRoutes } from "../net/http/router.ts";
import type { FrontendContext } from "./frontend.ts";

export function createProbes({ readiness }: FrontendContext): HttpRoutes {
  return {
    "/healthz": get(async (_, response) => {
      sendBody(response, readiness, 200, '{"alive":true}', NO_STORE);
    }),
    "/readyz": get(async (_, response) => {
      const answer = readiness.check();
      sendBody(response, readiness, answer.ready ? 200 : 503, JSON.stringify(answer), NO_STORE);
    }),
  };
}
