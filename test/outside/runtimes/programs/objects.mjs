// A Worker that passes calls to a limiter in Durable Objects, and requests to the objects themselves.

import { env, waitUntil } from "cloudflare:workers";
import { concurrency, createLimiter, fixedWindow } from "tidegate";
import { TidegateCounts as Counts, durableObjectStore } from "tidegate/cloudflare";

/** "none", "silent" or "failing". The objects run in the first isolate, so set it there. */
let fault = "none";

/** Adds two methods for the tests: PUT runs its body as SQL, and DELETE aborts the object. */
export class TidegateCounts extends Counts {
  constructor(state) {
    super(state);
    this.state = state;
  }

  async fetch(request) {
    if (request.method === "PUT") {
      return Response.json(this.state.storage.sql.exec(await request.text()).toArray());
    }
    while (fault === "silent") await scheduler.wait(50);
    if (fault === "failing") return new Response("", { status: 503 });
    return request.method === "DELETE" ? this.state.abort() : super.fetch(request);
  }
}

let fetches = 0;
const binding = {
  getByName(name) {
    fetches += 1;
    return env.COUNTS.getByName(name);
  },
};
const limits = [fixedWindow({ limit: 600, window: "36500d" })];
const patient = { timeout: "1s", onStoreFailure: "deny" };
const limiter = createLimiter({
  store: durableObjectStore({ binding, waitUntil, objects: 2 }),
  policies: {
    central: { ...patient, limits },
    jobs: { ...patient, limits: [concurrency({ limit: 1, ttl: "1h" }), ...limits] },
  },
});

// biome-ignore lint/style/noDefaultExport: a Worker needs one
export default {
  async fetch(request) {
    const [, route, name] = new URL(request.url).pathname.split("/");
    if (route === "fault") fault = name;
    if (route === "object") return env.COUNTS.getByName(name).fetch(request);
    if (route === "call") return Response.json(await limiter[name](...(await request.json())));
    return Response.json(fetches);
  },
};
