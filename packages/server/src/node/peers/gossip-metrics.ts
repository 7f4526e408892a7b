// The metrics of gossip, read from its counters and its state when they are scraped.

import type { GossipCounts } from "tidegate-control";
import { createSlicer, type Timers } from "tidegate-control/base";
import { by, type Metric } from "../../telemetry/exposition.ts";

const HELP = {
  messages_total: "Messages between nodes.",
  bytes_total: "Bytes of those messages, without the protocol below them.",
  rejected_total: "Messages that this node rejected. Unsigned means a wrong or missing secret.",
  lost_total: "Messages to other nodes that were lost. The next message repeats their content.",
  peers: "Other nodes, by state.",
  joined: "1 if this node has received the counts of the others, or found no others; else 0.",
  rounds_total: "Gossip rounds that this node started.",
  lag_seconds: "Age of the most outdated data from a reachable node.",
  keys: "Keys with counts.",
  keys_waiting: "Keys with counts that did not fit into a message or the memory yet.",
  keys_in_debt: "Keys with more units allowed than their limit.",
  debt_units: "Units allowed above the limits and not repaid yet.",
  forgiven_units_total: "Units allowed above the limits that are never repaid.",
};

/** Yields the metrics rate_limiter_gossip_*. */
export async function* gossipMetrics(counts: GossipCounts, timers: Timers): AsyncGenerator<Metric> {
  const status = counts.status();
  if (status === undefined) return;

  // Adding up the debts visits every key. The iterator yields running totals, so that we can pause in between.
  const pauseIfDue = createSlicer(timers);
  let debts = { keys: 0, units: 0 };
  for (const total of status.debts()) {
    debts = total;
    await pauseIfDue();
  }

  const { peers, joined, rounds, lagMs, keys, keysWaiting, forgivenUnits } = status;
  const inState = (state: string) => peers.filter((peer) => peer.state === state).length;
  yield metric("messages_total", by("direction", counts.messages));
  yield metric("bytes_total", by("direction", counts.bytes));
  yield metric("rejected_total", by("reason", counts.rejected));
  yield metric("lost_total", by("reason", counts.lost));
  yield metric(
    "peers",
    by("state", { reachable: inState("reachable"), unreachable: inState("unreachable") }),
  );
  yield metric("joined", joined ? 1 : 0);
  yield metric("rounds_total", rounds);
  yield metric("lag_seconds", lagMs / 1_000);
  yield metric("keys", keys);
  yield metric("keys_waiting", keysWaiting);
  yield metric("keys_in_debt", debts.keys);
  yield metric("debt_units", debts.units);
  yield metric("forgiven_units_total", forgivenUnits);
}

function metric(name: keyof typeof HELP, samples: Metric["samples"]): Metric {
  return { name: `rate_limiter_gossip_${name}`, help: HELP[name], samples };
}
