// Names the limiters of this process for the dashboard: "shop@host:1234", then "shop@host:1234#2".

import { hostname } from "node:os";
import { threadId } from "node:worker_threads";
import { sharedByCopies } from "tidegate/internal/platform";
import type { Logger } from "tidegate-control/base";

const JOINED_TWICE =
  "another limiter with the same policies has joined in this process, as happens with bundles and hot reloads; " +
  "pass a name as singleton to createLimiter(), so that there is only one";

/** Returns a name that no other limiter of this process has, and a function that frees it. */
export function reserveNodeName(
  application: string,
  policyNames: readonly string[],
  logger: Logger,
) {
  const policiesByNode = sharedByCopies("joined", () => new Map<string, string>());
  const thread = threadId === 0 ? "" : `.${threadId}`;
  const firstName = `${application}@${hostname()}:${process.pid}${thread}`;

  let name = firstName;
  for (let number = 2; policiesByNode.has(name); number += 1) name = `${firstName}#${number}`;

  const policies = policyNames.join();
  if (policiesByNode.get(firstName) === policies) logger.warn({}, JOINED_TWICE);
  policiesByNode.set(name, policies);
  return { name, release: () => policiesByNode.delete(name) };
}
