const Redis = require("ioredis");

async function main() {
  const r = new Redis({ host: "127.0.0.1", port: PORT, SETTINGS });
  r.on("error", () => {});
  const [[error]] = await r.pipeline().incrby("KEY", 7001).get("KEY").exec();
  if (error?.name === "MaxRetriesPerRequestError") {
    console.log("failed");
  }
  console.log(await r.get("KEY"));
  r.disconnect();
}

main();
