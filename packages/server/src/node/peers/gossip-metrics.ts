// The metrics of gossip, read from its counters and its state when they are scraped.

import { lastOf, type Timers } from "../../base/timers.ts";
import { by, type Metric } from "../../telemetry/exposition.ts";
import type { GossipCounts } from "./gossip-counts.ts";

/** Yields the metrics rate_limiter_gossip_*. */
export async function* gossipMetrics(counts: GossipCounts, timers: Timers): AsyncGenerator<Metric> {
  const status = counts.status();
  if (status === undefined) return;
  const debts = (await lastOf(status.debts(), timers))!;
  const { peers, joined, rounds, lagMs, keys, keysWaiting, forgivenUnits } = status;
  const inState = (state: string) => peers.filter((peer) => peer.state === state).length;
  yield counter("messages", "Messages between nodes.", by("direction", counts.messages));
  yield counter(
    "bytes",
    "Bytes of those messages, without the protocol below them.",
    by("direction", counts.bytes),
  );
  yield counter(
    "refused",
    "Messages that this node refused. Unsigned means a wrong or missing secret.",
    by("reason", counts.refused),
  );
  yield counter(
    "lost",
    "Messages to other nodes that were lost. The next message repeats their content.",
    by("reason", counts.lost),
  );
  yield gauge(
    "peers",
    "Other nodes, by state.",
    by("state", { reachable: inState("reachable"), away: inState("away") }),
  );
  yield gauge(
    "joined",
    "1 if this node has received the counts of the others, or found no others; else 0.",
    joined ? 1 : 0,
  );
  yield counter("rounds", "Gossip rounds that this node started.", rounds);
  yield gauge("lag_seconds", "Age of the most outdated data from a reachable node.", lagMs / 1_000);
  yield gauge("keys", "Keys with counts.", keys);
  yield gauge("keys_waiting", "Keys with counts that did not fit into a message yet.", keysWaiting);
  yield gauge("keys_in_debt", "Keys with more units admitted than their limit.", debts.keys);
  yield gauge("debt_units", "Units admitted above the limits and not repaid yet.", debts.units);
  yield counter(
    "forgiven_units",
    "Units admitted above the limits that are never repaid.",
    forgivenUnits,
  );
}

function counter(name: string, help: string, samples: Metric["samples"]): Metric {
  return { name: `rate_limiter_gossip_${name}_total`, help, samples };
}

function gauge(name: string, help: string, samples: Metric["samples"]): Metric {
  return { name: `rate_limiter_gossip_${name}`, help, samples };
}
