// The command `tidegate` of the checkout in BENCH_CHECKOUT, with Tidegate's packages of that checkout. Other packages
// come from this checkout, so nothing needs to be installed there.

import { pathToFileURL } from "node:url";
import { useCheckout } from "./checkout.ts";

const checkout = process.env.BENCH_CHECKOUT!;
useCheckout(checkout);
await import(pathToFileURL(`${checkout}/packages/server/bin/tidegate.js`).href);
