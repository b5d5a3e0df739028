// What `work` in `compare` does, for ioredis and node-redis.
const { setTimeout: sleep } = require("node:timers/promises");

const login = { username: "app", password: "two" };
const isIoredis = process.argv[2] === "ioredis";

async function connect() {
  const client = isIoredis
    ? new (require("ioredis").Cluster)([{ host: "127.0.0.2" }], { redisOptions: login, lazyConnect: true })
    : require("redis").createCluster({ rootNodes: [{ url: "redis://127.0.0.2" }], defaults: login });
  await client.on("error", () => {}).connect();
  return client;
}

async function visit() {
  const client = await connect();
  const masters = isIoredis ? client.nodes("master") : client.masters;
  const size = async (master) => (isIoredis ? master.dbsize() : (await client.nodeClient(master)).dbSize());
  await Promise.all(masters.map(size)).finally(() => client.disconnect());
}

process.on("unhandledRejection", () => {});
connect().then(async (client) => {
  for (let step = 1; ; step++) {
    const done = step % 10 ? client.set(`key${step % 10}`, `${step}`) : visit();
    process.stdout.write(await Promise.race([done.then(() => "+", () => "-"), sleep(1000, "-")]));
    await sleep(100);
  }
});
