// joinDashboard(): validates its arguments and the runtime, and then adds the limiter to the node of its process.

import type { Limiter } from "tidegate";
import {
  type DashboardHandle,
  dashboardHandleOf,
  type StoreLink,
  validateOptions,
} from "tidegate/internal";
import { invalid, optionError, rejectPlaceholder } from "tidegate/internal/options";
import { ApplicationNode } from "./application-node.ts";
import { listNodes } from "./process-nodes.ts";
import { defaultName, historySecret, isBuilding, serverlessVariable } from "./runtime/host.ts";

/** Options of `joinDashboard`. */
export interface JoinOptions {
  /**
   * The application's name on the dashboard, the same in all its processes. Default: the name under which this process
   * has already joined another limiter on the same Redis, or else that of the working directory.
   */
  readonly name?: string | undefined;
}

const USE_THE_SERVICE =
  "for a dashboard, run the Tidegate service and call it with tidegate-client";

/**
 * Shows a limiter on `tidegate dashboard`, and lets it obey the blocks, plans and limits that are set there. It uses
 * the limiter's Redis in the background, so no check waits for it, and the dashboard's process may be down.
 *
 * Await it before you serve requests: it resolves once those changes are in force. If Redis is down, it warns, resolves
 * within seconds, and catches up later. Further calls for a limiter only wait for the first. `limiter.close()` leaves.
 *
 * Call it for each limiter of a process, also for the `limiter` of each limitRequests(). They appear as one node.
 * @throws TidegateError INVALID_OPTION if the limiter has no redisStore(), or the runtime is serverless.
 * @example
 * await joinDashboard(limiter, { name: "shop" });
 */
export async function joinDashboard(limiter: Limiter, options: JoinOptions = {}): Promise<void> {
  validateOptions("joinDashboard", options, ["name"]);
  const handle = requireHandle(limiter);
  handle.context.requireOpen();
  const link = requireRedis(handle);
  rejectServerless();
  const nodes = listNodes().filter((node) => node.isOn(link));
  const { name = nodes[0]?.application ?? defaultName() } = options;
  if (typeof name !== "string" || !/^[\w.-]{1,64}$/.test(name)) {
    throw optionError("name", 'up to 64 letters, digits, ".", "_" and "-"', name);
  }

  if (isBuilding()) return;
  rejectPlaceholder("TIDEGATE_HISTORY_SECRET", historySecret(), "set it to the secret itself");
  if (handle.node === undefined) {
    const internals = { ...handle, link };
    const node =
      nodes.find(({ application }) => application === name) ?? new ApplicationNode(internals, name);
    handle.node = node.add(limiter, internals);
  }
  return handle.node.ready;
}

/** Returns the internals of a limiter. */
function requireHandle(limiter: Limiter): DashboardHandle {
  const handle = dashboardHandleOf(limiter);
  if (handle !== undefined) return handle;

  if (typeof limiter === "function" && "limiter" in limiter) {
    const remedy = "for the result of limitRequests(), pass its property limiter";
    throw invalid({ path: ["limiter"], expected: "a limiter", got: "a middleware", remedy });
  }
  throw invalid({
    path: ["limiter"],
    expected:
      "created by createLimiter() from the same Tidegate version as tidegate-dashboard-agent",
    remedy:
      "`npm ls tidegate` lists the versions; with tidegate-client, use the service's own dashboard",
  });
}

function requireRedis({ link }: DashboardHandle): StoreLink {
  if (link !== undefined) return link;
  throw invalid({
    path: ["store"],
    expected: "a redisStore() that keeps a connection, for joinDashboard()",
    got: "another store, or a serverless one",
    remedy: USE_THE_SERVICE,
  });
}

function rejectServerless(): void {
  const variable = serverlessVariable();
  if (variable === undefined) return;
  throw invalid({
    path: ["limiter"],
    sentence: `joinDashboard() needs timers between requests, but ${variable} indicates a serverless runtime`,
    remedy: USE_THE_SERVICE,
  });
}
