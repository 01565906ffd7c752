import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { requireDatabase } from './databases.ts';

const run = promisify(execFile);

/** Node.js sets close-on-exec on the descriptors that directly follow its standard streams, so these start at 100. */
const openDescriptors = 'for fd in {100..1299}; do eval "exec $fd</dev/null"; done; exec "$@"';
const program = `
  import pg from 'pg';
  import { startDatabase } from ${JSON.stringify(new URL('databases.ts', import.meta.url))};
  const database = await startDatabase('postgres');
  const client = new pg.Client({ host: '127.0.0.1', port: database.port, user: 'postgres' });
  try {
    await client.connect();
    console.log(JSON.stringify((await client.query('SELECT 1 AS one')).rows));
  } finally {
    await client.end();
    await database.stop();
  }`;

test.skipIf(!requireDatabase('postgres'))(
  'PostgreSQL starts from a process with 1,200 inheritable descriptors',
  async () => {
    const node = [process.execPath, '--input-type=module', '--eval', program];
    const { stdout } = await run('bash', ['-c', openDescriptors, 'bash', ...node]);
    expect(JSON.parse(stdout)).toEqual([{ one: 1 }]);
  },
);
