// A test of a Nest application, with the settings of `nest new --type cjs`.

import { Controller, Get } from "@nestjs/common";
import { Test } from "@nestjs/testing";
import { createLimiter, manualClock, tokenBucket } from "tidegate";
import { RateLimitModule } from "tidegate/nest";

@Controller()
class AppController {
  @Get()
  hello(): string {
    return "hello";
  }
}

it("denies the second request, and allows again after a minute", async () => {
  const clock = manualClock();
  const limiter = createLimiter({
    clock,
    policies: { api: { limits: [tokenBucket({ capacity: 1, refill: "1/m" })] } },
  });
  const imports = [RateLimitModule.forRoot({ limiter, policy: "api" })];
  const module = await Test.createTestingModule({
    imports,
    controllers: [AppController],
  }).compile();
  const app = module.createNestApplication();
  await app.listen(0, "127.0.0.1");
  const status = async () => (await fetch(await app.getUrl())).status;

  const statuses = [await status(), await status()];
  clock.advanceMs(60_000);
  statuses.push(await status());
  await app.close();

  expect(statuses).toEqual([200, 429, 200]);
}, 60_000);
