// `tidegate ready`: asks whether the service on this machine is ready. It is the health check of the container.

import type { ReadinessAnswer } from "../../node/reports/status-resources.ts";
import { askService, rejectionError } from "../ask-service.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { findLocalUrl } from "../local-url.ts";

/** Prints one line; returns 0 if the service is ready, else 1. Without a URL it asks where `serve` would listen. */
export async function ready(url: string | undefined, context: Context): Promise<number> {
  try {
    // The certificate of the local service rarely has the name 127.0.0.1.
    const request = { isProbe: url === undefined };
    const response = await askService(
      context,
      url ?? findLocalUrl(context, "probe"),
      "/readyz",
      request,
    );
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

function reasonIn({ draining, gossip }: ReadinessAnswer): string {
  if (draining) return "the service is stopping";
  if (gossip?.joined === false) return "the service has not joined its peers yet";
  return "the service is starting";
}
