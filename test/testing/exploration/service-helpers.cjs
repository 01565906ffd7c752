/** Helpers of the services with failover bugs. */
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

async function retry(work) {
  for (let attempt = 0; ; attempt += 1) {
    try {
      return await work();
    } catch (error) {
      if (error.name !== 'QuorateError') throw error;
      await pause(Math.min(1_000, 10 * 2 ** attempt) * Math.random());
    }
  }
}

const numberAt = async (client, key) => Number((await client.kv.get(key))?.text() ?? 0);

/**
 * Spawns one instance per property of `mains`, and waits until each has finished once. The faults end then, or after
 * 30 s if that is earlier. A restarted instance runs again, even if it has finished before.
 */
async function runInstances(cluster, mains) {
  const finished = Promise.all(
    Object.entries(mains).map(
      ([name, main]) => new Promise((resolve) => cluster.spawn(name, (...args) => main(...args).then(resolve))),
    ),
  );
  await cluster.advanceUntil(finished, { timeLimit: 30_000 }).catch((error) => {
    if (error.code !== 'TIME_LIMIT') throw error;
  });
  await cluster.recover();
  await finished;
}

module.exports = { numberAt, pause, retry, runInstances };
