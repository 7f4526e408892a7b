// What docs/recipes/trpc.md says about tRPC.

import assert from "node:assert/strict";
import { createTRPCClient, httpBatchLink, httpBatchStreamLink } from "@trpc/client";
import { initTRPC, TRPCError } from "@trpc/server";
import { fetchRequestHandler } from "@trpc/server/adapters/fetch";

const t = initTRPC.create();
const router = t.router({
  hello: t.procedure.query(() => "hello"),
  denied: t.procedure.query(() => Promise.reject(new TRPCError({ code: "TOO_MANY_REQUESTS" }))),
});

/** Returns the status of each HTTP request that these calls take. */
async function statusesOf(link, names) {
  const statuses = [];
  const fetch = async (url, init) => {
    const response = await fetchRequestHandler({
      endpoint: "/trpc",
      req: new Request(url, init),
      router,
    });
    statuses.push(response.status);
    return response;
  };
  const client = createTRPCClient({ links: [link({ url: "https://example.com/trpc", fetch })] });
  await Promise.allSettled(names.map((name) => client[name].query()));
  return statuses;
}

assert.deepEqual(await statusesOf(httpBatchLink, ["hello", "hello", "denied"]), [207]);
assert.deepEqual(await statusesOf(httpBatchStreamLink, ["denied", "denied"]), [200]);
