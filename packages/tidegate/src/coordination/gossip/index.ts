// The entry point "tidegate/gossip": nodes without a store share their limits by exchanging their counts.

import { type Gossip, wrapGossip } from "../../ports/handles.ts";
import type { Random } from "../../ports/random.ts";
import { defaultMaxBytes } from "../../runtime/system.ts";
import { createLimitLookup } from "./allowance/limit-lookup.ts";
import { CountingStore } from "./counts/counting-store.ts";
import { type GossipOptions, validateGossip } from "./gossip-options.ts";
import { GossipingStore } from "./gossiping-store.ts";

export type { Gossip } from "../../ports/handles.ts";
export type { Transport } from "../../ports/transport.ts";
export type { GossipOptions } from "./gossip-options.ts";
export {
  type HttpTransport,
  type HttpTransportOptions,
  httpTransport,
} from "./http/http-transport.ts";
export type { PeerTls } from "./http/peer-server.ts";

/**
 * Creates the option `gossip` of createLimiter().
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const transport = await httpTransport({ listen: "0.0.0.0:8083", members: ["10.0.0.1", "10.0.0.2"] });
 * const limiter = createLimiter({ coordination: "gossip", gossip: gossip({ transport, secret }), policies });
 */
export function gossip(options: GossipOptions): Gossip {
  const checked = validateGossip(options);
  return wrapGossip({
    open: (context) => {
      const { clock, random, maxBytes = defaultMaxBytes() } = context;
      const store = new CountingStore({ clock, random, maxBytes });
      const instance = createInstance(random);
      const lookup = createLimitLookup(
        context.policies,
        (other) => other instanceof GossipingStore,
      );
      return new GossipingStore({
        ...context,
        ...lookup,
        store,
        instance,
        gossip: checked,
        maxBytes,
      });
    },
  });
}

/** Returns a random id for this run of the node: 16 hexadecimal digits. */
function createInstance(random: Random): string {
  const eightDigits = () => {
    const bits = Math.floor(random.next() * 2 ** 32);
    return bits.toString(16).padStart(8, "0");
  };
  return eightDigits() + eightDigits();
}
