// Loaded into the service by start.mjs. If the script that started the service is killed (kill -9), the service drains
// and ends too, and so frees its ports.

if (process.channel) {
  process.on("disconnect", () => process.kill(process.pid, "SIGTERM"));
  process.channel.unref();
}
