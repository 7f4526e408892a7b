// The admin command `top`: the traffic of the policies, and their busiest keys.

import { messageOf } from "tidegate/internal/platform";
import { sleep, systemTimers } from "tidegate-control/base";
import type { History } from "../../node/history-resources.ts";
import type { AdminClient } from "./admin-client.ts";
import { getPolicies, hasRange, queryWithRange, requirePolicy } from "./read-queries.ts";
import { lastMinute, type TopTraffic, writeTop } from "./top-report.ts";

const DEFAULT_TOP_KEYS = 5;
const MINUTE_MS = 60_000;
const REFRESH_MS = 2_000;
const CLEAR_SCREEN = "\x1b[H\x1b[2J";

/** In a terminal and without a range, it repeats until Ctrl-C. */
export async function top(client: AdminClient, policy?: string): Promise<string> {
  const { json, first: maxKeys = DEFAULT_TOP_KEYS } = client.options;
  const { stdout } = client.context;
  const render = async () =>
    client.format(await getTraffic(client, policy), (traffic) => writeTop(traffic, maxKeys));

  let text = await render();
  const isLive = !hasRange(client) && stdout.isTTY && !json;
  if (!isLive) return text;

  while (true) {
    stdout.write(CLEAR_SCREEN + text);
    await sleep(REFRESH_MS, systemTimers);
    text = await render().catch((error) => `${messageOf(error)}\n`);
  }
}

async function getTraffic(client: AdminClient, policy: string | undefined): Promise<TopTraffic> {
  const query = queryWithRange(client, { policy });
  if (!hasRange(client)) {
    const aMinuteAgo = systemTimers.timestamp(MINUTE_MS);
    query.set("from", aMinuteAgo);
  }

  const history = await client.get<History>(`/history?${query}`);
  if (!history.isOn && hasRange(client)) {
    throw new Error("history is turned off, so --from and --to cannot be used");
  }

  // A removed policy still has its history, so a name is rejected as unknown only if there is none.
  if (policy !== undefined && history.policies.length === 0) {
    requirePolicy(await getPolicies(client), policy);
  }

  if (!history.isOn) return lastMinute(await client.get("/status"), policy);
  const end = client.options.to === undefined ? "now" : history.to;
  return { ...history, title: `From ${history.from} to ${end}` };
}
