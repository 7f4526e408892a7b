// For tests that count the commands or keys in Redis.

import { Connecting } from "../../packages/tidegate/src/stores/redis/connecting.ts";

/**
 * A Redis store pings again after its process has stood still, which a busy machine can cause at any moment. This
 * switches those pings off. Returns a function that undoes it.
 */
export function ignorePauses(): () => void {
  const { begin } = Connecting.prototype;
  Connecting.prototype.begin = function () {
    if (!this.hasBegun) begin.call(this);
  };
  return () => void Object.assign(Connecting.prototype, { begin });
}
