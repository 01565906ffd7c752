/** Quorate's queue with default options, except for a `maxDepth` that no load reaches. */
import { connect } from 'quorate';
import { z } from 'zod';
import { CONCURRENCY, type Driver, type NewJob } from './driver.ts';

const OPTIONS = { value: z.object({ index: z.number() }), maxDepth: 10_000_000 };
const ADD_JOB = { name: 'job', text: 'SELECT quorate_add_job($1, $2, job_group => $3)' };

export async function connectQuorate(endpoint: string): Promise<Driver> {
  const client = await connect(endpoint, { timeout: 60_000 });
  return {
    async open(name) {
      const queue = client.queue(name, OPTIONS);
      const add = ({ index, group }: NewJob): Promise<unknown> =>
        queue.add({ index }, group === undefined ? {} : { group });
      return {
        add,
        addMany: (jobs) => Promise.all(jobs.map(add)),
        addIn: (connection, { index, group }) =>
          connection.query({ ...ADD_JOB, values: [name, JSON.stringify({ index }), group] }),
        async isDrained() {
          const { ready, delayed, active, dead } = await queue.stats();
          return ready + delayed + active + dead === 0;
        },
        async consume(handle) {
          const stop = new AbortController();
          const options = { concurrency: CONCURRENCY, signal: stop.signal };
          const processing = queue.process(async (job) => handle(job.value.index), options);
          return () => {
            stop.abort();
            return processing;
          };
        },
      };
    },
  };
}
