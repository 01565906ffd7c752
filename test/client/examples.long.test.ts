/** Runs several instances of each program in examples/, in a project that contains the packed package. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest';
import { connect } from '../../client/index.ts';
import { until } from '../harness/cluster.ts';
import { requirePeer, useMembers } from '../harness/etcd.ts';
import { pack, unpackPackage } from '../harness/package.ts';
import { startProcess } from '../harness/process.ts';
import { isNightly } from '../harness/seed.ts';

const root = resolve(import.meta.dirname, '../..');
const project = await mkdtemp(join(tmpdir(), 'quorate-example-project-'));
const WAIT_TIMEOUT_MS = 60_000;
/** The TTL that the examples use. */
const TTL_MS = 3_000;
const TAKEOVER_MS = 10_000;

class Program {
  stdout = '';
  stderr = '';
  readonly child: ChildProcess;

  constructor(file: string, name: string, endpoint: string) {
    this.child = spawn(process.execPath, [file, name], {
      cwd: project,
      env: { ...process.env, QUORATE_ENDPOINTS: endpoint },
    });
    this.child.stdout?.on('data', (chunk: Buffer) => {
      this.stdout += chunk.toString();
    });
    this.child.stderr?.on('data', (chunk: Buffer) => {
      this.stderr += chunk.toString();
    });
  }

  get lines(): readonly string[] {
    return this.stdout.split('\n').filter((line) => line !== '');
  }

  async ended(): Promise<{ readonly code: number | null; readonly stderr: string }> {
    if (this.child.exitCode === null) await once(this.child, 'close');
    return { code: this.child.exitCode, stderr: this.stderr };
  }

  stop(): ReturnType<Program['ended']> {
    this.child.kill('SIGTERM');
    return this.ended();
  }

  untilPrinted(pattern: RegExp): Promise<RegExpExecArray> {
    return until(
      `${pattern} in ${this.stdout}${this.stderr}`,
      WAIT_TIMEOUT_MS,
      async () => pattern.exec(this.stdout) ?? undefined,
    );
  }
}

afterAll(() => rm(project, { recursive: true }));

describe.runIf(requirePeer('quorate'))('the examples', { concurrent: true, timeout: 4 * WAIT_TIMEOUT_MS }, () => {
  const cluster = useMembers('quorate', 1);

  const startOne = ({ onTestFinished }: TestContext, file: string, name: string): Program => {
    const program = new Program(file, name, cluster().endpoints[0] ?? '');
    onTestFinished(() => void program.child.kill('SIGKILL'));
    return program;
  };
  const start = (context: TestContext, file: string, names: readonly string[]): readonly Program[] =>
    names.map((name) => startOne(context, file, name));

  beforeAll(async () => {
    await unpackPackage(await pack(project), project);
    await cp(join(root, 'examples'), project, { recursive: true });
  }, 600_000);

  it('migration-lock: one of five instances runs each migration, and all see the final schema', async (context) => {
    const programs = start(context, 'migration-lock.ts', ['a', 'b', 'c', 'd', 'e']);
    for (const program of programs) expect(await program.ended()).toEqual({ code: 0, stderr: '' });
    const lines = programs.flatMap((program) => program.lines);
    const ran = lines.filter((line) => line.includes('runs: ')).map((line) => line.slice(3));
    expect(ran).toHaveLength(3);
    expect(new Set(ran).size).toBe(3);
    expect(lines.filter((line) => line.endsWith('serves schema 3'))).toHaveLength(5);
  });

  it('singleton-worker: one of two workers is active, and the other takes over after a kill', async (context) => {
    const programs = start(context, 'singleton-worker.ts', ['a', 'b']);
    const output = programs.map((program) => program.untilPrinted(/works, term (\d+)/));
    const [first] = await Promise.race(output.map(async (one, place) => [place, await one] as const));
    const [leader, other] = first === 0 ? programs : programs.toReversed();
    if (leader === undefined || other === undefined) throw new Error('two programs');
    expect(other.stdout).toBe('');
    leader.child.kill('SIGKILL');
    const killedMs = performance.now();
    await other.untilPrinted(/works, term (\d+)/);
    if (isNightly) expect(performance.now() - killedMs).toBeLessThan(TTL_MS + TAKEOVER_MS);
    other.child.kill('SIGTERM');
    expect(await other.ended()).toEqual({ code: 0, stderr: '' });
    expect(other.stdout).toContain('has ended');
    const client = await connect(cluster().endpoints[0] ?? '');
    const done = await client.kv.get('app/done');
    await client.close();
    // Each write incremented the value by one, so no two writers overlapped.
    expect(Number(done?.text())).toBe(done?.version);
    expect(done?.version).toBeGreaterThan(0);
  });

  it('nightly-report: each report runs once, even after the reporting instance is killed', async (context) => {
    const programs = start(context, 'nightly-report.ts', ['a', 'b', 'c']);
    const reported = /(\w) reports for (\S+), token \d+\n.*\n/s;
    const first = await Promise.race(programs.map((program) => program.untilPrinted(reported)));
    const dead = programs['abc'.indexOf(first[1] ?? '')];
    dead?.child.kill('SIGKILL');
    const others = programs.filter((program) => program !== dead);
    await Promise.race(others.map((program) => program.untilPrinted(reported)));
    for (const { child } of others) child.kill('SIGTERM');
    for (const program of others) expect(await program.ended()).toEqual({ code: 0, stderr: '' });
    const slots = programs.flatMap(({ lines }) => lines.flatMap((line) => /for (\S+),/.exec(line)?.[1] ?? []));
    expect(slots.length).toBeGreaterThan(3);
    expect(new Set(slots).size).toBe(slots.length);
  });

  it('two instances of the payment API charge only once per idempotency key, and share a rate limit', async (context) => {
    const programs = start(context, 'http-api.ts', ['a', 'b']);
    const urls = await Promise.all(
      programs.map(async (program) => (await program.untilPrinted(/listens on (\S+)/))[1]),
    );
    const post = (instance: number, customer: string, key: string): Promise<Response> =>
      fetch(`${urls[instance % 2]}/customers/${customer}/charges`, {
        method: 'POST',
        headers: { 'idempotency-key': key },
      });
    const receipts = await Promise.all(
      [0, 1, 2, 3].map(async (instance) => (await post(instance, 'first', 'k')).text()),
    );
    expect(new Set(receipts).size).toBe(1);
    expect(JSON.parse(receipts[0] ?? '')).toMatchObject({ id: expect.any(Number) });
    // The requests can fall into two windows, which allow 10 together.
    const responses = await Promise.all(Array.from({ length: 12 }, (_, count) => post(count, 'second', `k${count}`)));
    const refused = responses.filter(({ status }) => status === 429);
    expect(refused.length).toBeGreaterThanOrEqual(2);
    expect(responses.filter(({ status }) => status === 201).length).toBe(12 - refused.length);
    expect(refused.length).toBeLessThanOrEqual(7);
    expect(Number(refused[0]?.headers.get('retry-after'))).toBeGreaterThan(0);
    for (const { child } of programs) child.kill('SIGTERM');
    for (const program of programs) expect(await program.ended()).toEqual({ code: 0, stderr: '' });
    expect(programs.flatMap(({ lines }) => lines.filter((line) => line.includes('charges first')))).toHaveLength(1);
  });

  it("leader-address: all instances see the leader's address, and the new one after a kill", {
    concurrent: false,
  }, async (context) => {
    const programs = start(context, 'leader-address.ts', ['a', 'b', 'c']);
    const seen = await Promise.all(programs.map((program) => program.untilPrinted(/sees (\S+), term (\d+)/)));
    expect(new Set(seen.map(([, address]) => address)).size).toBe(1);
    const answer = await (await fetch(seen[0]?.[1] ?? '')).text();
    const [name = '', , , , term] = answer.trim().split(' ');
    expect(term).toBe(seen[0]?.[2]);
    const leader = programs['abc'.indexOf(name)];
    leader?.child.kill('SIGKILL');
    const others = programs.filter((program) => program !== leader);
    expect(others).toHaveLength(2);
    const next = await Promise.all(
      others.map((program) => program.untilPrinted(new RegExp(`sees (\\S+), term (?!${term}\\b)\\d+`))),
    );
    expect(new Set(next.map(([, address]) => address)).size).toBe(1);
    expect(await (await fetch(next[0]?.[1] ?? '')).text()).toContain('answers in term');
  });

  it('instances of a service list each other, and a stopped instance leaves the list', async (context) => {
    const a = startOne(context, 'service-registry.ts', 'a');
    const b = startOne(context, 'service-registry.ts', 'b');
    const [, address] = await a.untilPrinted(/^ready: a at \S+, b at (\S+)$/m);
    expect(await (await fetch(`http://${address}`)).text()).toBe('hello from b\n');
    expect(await b.stop()).toEqual({ code: 0, stderr: '' });
    await a.untilPrinted(/b at \S+\nready: a at \S+\n/);
    expect(await a.stop()).toEqual({ code: 0, stderr: '' });
  });

  it('a second worker takes half of the partitions, and continues at their checkpoints', async (context) => {
    const a = startOne(context, 'partitioned-worker.ts', 'a');
    await a.untilPrinted(/(starts.*){6}/s);
    const b = startOne(context, 'partitioned-worker.ts', 'b');
    await Promise.all([a.untilPrinted(/(stops.*\n.*){3}/s), b.untilPrinted(/(starts.*\n.*){3}/s)]);
    const checkpoints = ({ stdout }: Program, verb: string): readonly string[] =>
      stdout.match(new RegExp(`(?<=${verb} partition )\\d at [1-9]\\d*`, 'g'))?.toSorted() ?? [];
    expect(checkpoints(b, 'starts')).toHaveLength(3);
    expect(checkpoints(b, 'starts')).toEqual(checkpoints(a, 'stops'));
    for (const program of [a, b]) expect(await program.stop()).toEqual({ code: 0, stderr: '' });
  });

  it('two queue consumers complete each job once, and retry the jobs that fail', async (context) => {
    const programs = start(context, 'job-queue.ts', ['a', 'b']);
    const printed = (): readonly string[] => programs.flatMap(({ stdout }) => stdout.match(/(?<=invoice ).*/g) ?? []);
    await until('six invoices', WAIT_TIMEOUT_MS, async () => printed()[5]);
    const ends = await Promise.all(programs.map((program) => program.stop()));
    expect(ends.map(({ code }) => code)).toEqual([0, 0]);
    expect(printed().toSorted()).toEqual(
      ['a', 'b'].flatMap((name) => [`${name}-1 in attempt 1`, `${name}-2 in attempt 2`, `${name}-3 in attempt 1`]),
    );
  });

  it('outbox-relay: one instance publishes the messages, and its successor repeats none of them', async (context) => {
    const a = startOne(context, 'outbox-relay.ts', 'a');
    await a.untilPrinted(/order of a/);
    const b = startOne(context, 'outbox-relay.ts', 'b');
    await a.untilPrinted(/order of b/);
    expect(await a.stop()).toEqual({ code: 0, stderr: '' });
    const client = await connect(cluster().endpoints[0] ?? '');
    context.onTestFinished(() => client.close());
    await client.kv.append('app/outbox/', 'the last order');
    await b.untilPrinted(/last order/);
    expect(await b.stop()).toEqual({ code: 0, stderr: '' });
    expect([a.lines, b.lines]).toEqual([
      ['a publishes the order of a', 'a publishes the order of b'],
      ['b publishes the last order'],
    ]);
    expect(await client.kv.count({ prefix: 'app/outbox/' })).toBe(0);
  });
});

describe.runIf(requirePeer('quorate'))('the commands of examples/README.md', () => {
  const cluster = useMembers('quorate', 1);

  it.for([
    { example: 'migration-lock', output: 'serves schema 3' },
    { example: 'nestjs-app', output: 'leads in term' },
  ])('run $example in the checkout', async ({ example, output }, { onTestFinished }) => {
    const readme = await readFile(join(root, 'examples/README.md'), 'utf8');
    const [command] = new RegExp(`^(node|npx) .*examples/${example}.*`, 'm').exec(readme) ?? expect.unreachable();
    const program = await startProcess({
      command: 'bash',
      args: ['-c', `cd "$0" && ${command.replace('node ', 'exec node ')}`, root],
      logFile: join(project, `${example}.log`),
      env: { QUORATE_ENDPOINTS: cluster().endpoints[0] },
    });
    onTestFinished(() => program.signal('SIGKILL'));
    await expect.poll(() => program.logTail(100)).toContain(output);
  });
});
