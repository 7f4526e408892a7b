// A Worker that answers with the error of postgresStore.

import { postgresStore } from "tidegate/postgres";

// biome-ignore lint/style/noDefaultExport: a Worker needs one
export default {
  fetch() {
    try {
      postgresStore({ url: "postgres://app@127.0.0.1/app" });
      return new Response("accepted");
    } catch (error) {
      return new Response(error.message);
    }
  },
};
