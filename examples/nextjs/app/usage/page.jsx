import { headers } from "next/headers";
import { clientIp } from "tidegate/next";
import { limiter } from "../../limiter.js";

export default async function Usage() {
  const key = clientIp(await headers(), { trustProxy: 1 });
  const [{ used, limit }] = (await limiter.usage({ policy: "api", key })).limits;
  return <h1>{`${used} of ${limit} API calls used`}</h1>;
}
