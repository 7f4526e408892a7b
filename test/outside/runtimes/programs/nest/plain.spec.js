// Jest without options cannot load ES modules, so this test needs the CommonJS build.

const { createLimiter, tokenBucket } = require("tidegate");
const { createClient } = require("tidegate-client");

it("decides with the library and with the client", async () => {
  const policies = { api: { limits: [tokenBucket({ capacity: 5, refill: "1/h" })] } };
  const options = {
    initialPolicies: policies,
    onServiceFailure: "local",
    telemetry: { onWarning() {} },
  };

  for (const limiter of [
    createLimiter({ policies }),
    createClient({ url: "http://127.0.0.1:2", ...options }),
  ]) {
    const { remaining } = await limiter.reserve({ policy: "api", key: "long".repeat(99) });
    await limiter.close();
    expect(remaining).toBe(4);
  }
}, 60_000);
