// Sends checks over HTTP/1.1, on connections that are kept open. Each carries one request at a time.

import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import type { Timers } from "../../base/timers.ts";
import { parseJson } from "../ask-service.ts";
import type { Credentials } from "../credentials.ts";
import { type LoadClient, limitTime } from "./load-client.ts";

/** Creates a client of the service at `base`, such as "http://127.0.0.1:8080". */
export function createHttpClient(
  base: string,
  timers: Pick<Timers, "after" | "afterTurn">,
  credentials?: Credentials,
): LoadClient {
  const { Agent, request: sendRequest } = base.startsWith("https:") ? https : http;
  const agent = new Agent({ keepAlive: true, ...credentials?.tls });
  const options = {
    agent,
    method: "POST",
    headers: { "content-type": "application/json", ...credentials?.headers },
  };
  return {
    check: (request) =>
      new Promise((resolve, reject) => {
        const call = sendRequest(`${base}/v1/check`, options, (response) => {
          text(response)
            .then((body) => resolve(readAllowed(response.statusCode!, body)))
            .catch(reject);
        });
        limitTime(call, timers);
        call.on("error", reject);
        call.end(JSON.stringify(request));
      }),
    close: () => agent.destroy(),
  };
}

function readAllowed(status: number, text: string): boolean {
  const { allowed, detail } = (parseJson(text) ?? {}) as Record<string, unknown>;
  if (status === 200 && typeof allowed === "boolean") return allowed;
  throw new Error(typeof detail === "string" ? detail : `HTTP status ${status} without a decision`);
}
