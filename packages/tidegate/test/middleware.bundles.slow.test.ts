// An application that uses a middleware with a client of the service needs no limiter from that middleware.

import assert from "node:assert/strict";
import { Rolldown } from "tsdown";
import { test } from "vitest";

test("a bundle of a middleware has a limiter only if it imports limitRequests", async () => {
  /** Bundles an application that only imports `name`. The plugin supplies its file, which is not on the disk. */
  async function hasLimiter(framework: string, name: string): Promise<boolean> {
    const input = `${import.meta.dirname}/application.js`;
    const code = `export { ${name} } from "tidegate/${framework}";`;
    const bundle = await Rolldown.rolldown({
      input,
      platform: "node",
      resolve: { conditionNames: ["@tidegate/source", "import", "default"] },
      plugins: [
        {
          name: "application",
          resolveId: (id) => (id === input ? id : null),
          load: (id) => (id === input ? code : null),
        },
      ],
    });
    const { output } = await bundle.generate();
    return output[0].code.includes("function createLimiter(");
  }

  assert.equal(await hasLimiter("express", "limitRequests"), true);
  for (const framework of ["express", "fastify", "hono", "koa"]) {
    assert.equal(await hasLimiter(framework, "rateLimit"), false, framework);
  }
  for (const framework of ["fetch", "next"]) {
    assert.equal(await hasLimiter(framework, "withRateLimit"), false, framework);
  }
});
