import { clientIp } from "tidegate/fetch";
import { limiter } from "../../lib/server/limiter.js";

export async function load({ request }) {
  const [{ used, limit }] = (await limiter.usage({ policy: "api", key: clientIp(request) })).limits;
  return { used, limit };
}
