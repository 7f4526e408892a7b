// `tidegate ready`: asks whether the service on this machine is ready. It is the health check of the container.

import { readSettings } from "../../configuration.ts";
import type { ReadinessAnswer } from "../../node/resources.ts";
import { askService, rejectionError } from "../ask-service.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { authority } from "../serve/banner.ts";

/** Prints one line; returns 0 if the service is ready, else 1. Without a URL it asks where `serve` would listen. */
export async function ready(url: string | undefined, context: Context): Promise<number> {
  try {
    // The certificate of the local service rarely has the name 127.0.0.1.
    const request = { isProbe: url === undefined };
    const response = await askService(context, url ?? findUrl(context), "/readyz", request);
    const answer = response.body as ReadinessAnswer | null | undefined;
    if (answer?.ready === false) throw new CommandError(reasonIn(answer));
    if (answer?.ready !== true) throw rejectionError(response);
    const { store, reason } = answer;
    const part = store === "unavailable" ? "the store" : "a node of the store";
    const down = reason === undefined ? "" : `, but ${part} does not answer: ${reason}`;
    context.stdout.write(`ready${down}\n`);
    return EXIT.ok;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    context.stdout.write(`not ready: ${error.reason}\n`);
    return EXIT.failed;
  }
}

/** To check thousands of rules could take longer than a probe may. */
const WITHOUT_RULES = { policies: {}, envoy: {} };

function findUrl({ environment, directory }: Context): string {
  // Other settings may be wrong: the file may have changed since the service started.
  const { host, ports, reusePort, tls } = readSettings({ environment, directory }, WITHOUT_RULES)
    .load.settings;
  // On a shared port, another service might answer.
  const port = reusePort ? ports.admin : ports.http;
  // "::" includes IPv4. A container may have neither the address ::1 nor the name localhost.
  const address = { host: host === "::" ? "127.0.0.1" : host, port };
  return `${tls.cert ? "https" : "http"}://${authority(address)}`;
}

function reasonIn({ draining, gossip }: ReadinessAnswer): string {
  if (draining) return "the service is stopping";
  if (gossip?.joined === false) return "the service has not joined its peers yet";
  return "the service is starting";
}
