/** Checks that TypeScript programs which compiled with a release also compile with the built package. */
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { API, type Project } from 'typescript/unstable/sync';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Release, RELEASES } from './old-release.js';
import { releasedFile } from './released-data.js';
import { ADVICE, TypeChanges } from './type-changes.js';

const root = resolve(import.meta.dirname, '../../..');
const folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-types-')));
/** Types are kept compatible since 0.3.0. */
const releases = RELEASES.slice(3);
/** A new member of a class breaks only a hand-written fake of the whole class. This list must not grow. */
const NEW_CLASS_MEMBERS = ['Client.locks', 'Grant.entry', 'Grant.wantedSignal', 'Term.entry'];

const PROGRAM = `
  import type { RateDecision, RateLimiter } from 'quorate';
  import { explore, type ExploreReport } from 'quorate/testing';
  export const report: Promise<ExploreReport> = explore({ seeds: 1 }, () => {});
  export const { ...fields } = await explore({ seeds: 1 }, () => {});
  export const all: ExploreReport[] = [fields, ...(await Promise.all([explore({ seeds: 1 }, () => {})]))];
  export const same = (run: ReturnType<typeof explore>): Promise<ExploreReport> => run;
  export const left = (limiter: RateLimiter): Promise<number> => limiter.take().then((d: RateDecision) => d.remaining);`;
const FAKE_FACTORIES = `
  import { type Client, connect, type InProcessServer, type Queue, type QueueOptions } from 'quorate';
  import { z } from 'zod';
  type Target = string | readonly string[] | InProcessServer | undefined;
  declare const client: Client;
  declare function fakeQueue<I, O>(name: string, options: QueueOptions<I, O>): Queue<I, O>;
  export const target = (given: Parameters<typeof connect>[0]): Target => given;
  export const wrapper: typeof connect = (given: Target) => connect(given);
  export const schema = (options: Parameters<Client['queue' | 'keyspace' | 'mirror']>[1]) => options.value['~standard'];
  export const annotated: Pick<Client, 'queue'> = { queue: fakeQueue };
  export const inferred: Pick<Client, 'queue' | 'keyspace' | 'mirror'> = {
    queue: (name, options) => fakeQueue(name.trim(), options),
    keyspace: (prefix, options) => client.keyspace(prefix, options),
    mirror: async (prefix, { value }) => client.mirror(value['~standard'].vendor + prefix, { value }),
  };
  export const forwarding: Client['queue'] = (...args) => client.queue(...args);
  export const typed = client.queue('q', { value: z.string().transform(Number) }).process((job) => job.value.toFixed());`;
const FIRST_ATTEMPTS = `
  import { connect, type ConnectOptions, createAdmin } from 'quorate';
  const client = await connect({ name: 'billing' });
  export const open = (options: ConnectOptions) => [connect(options), createAdmin({ endpoints: 'a:1', timeout: 1 })];
  await client.queue('mail').add({ to: 'ann' });
  await client.queue<string>('mail', { maxDepth: 1 }).process((job) => job.value.trim());
  // @ts-expect-error
  client.queue('mail', { depth: 1 });
  // @ts-expect-error
  await connect({ hosts: 'a:1' });`;
const PROGRAM_OF_0_2 = `
  import { test } from 'node:test';
  import { explore } from 'quorate/testing';
  test('failover', () => explore({ seeds: 1 }, () => {}));`;
/** The two kinds of wrappers that the upgrade steps recommend. */
const WRAPPERS = `
  import { type Client, connect, type ConnectOptions, type WithPasswordFile } from 'quorate';
  export const plain: (target: string, options?: ConnectOptions) => Promise<Client> = connect;
  export const passwordOf = (options: ConnectOptions): string => (options.auth ? options.auth.password : '');
  export const both: typeof connect = (target, options?: WithPasswordFile<ConnectOptions>) => connect(target, options);
  export const derived: Parameters<typeof connect>[1] = { auth: { user: 'app', passwordFile: 'password' } };`;

const NEWER_MEMBERS = `
  import type { Grant, Lease, Term } from 'quorate';
  export const wait = (owner: Grant | Lease | Term): Promise<void> => owner.whenHeld({ timeout: 1_000 });
  export const fake = (older: Omit<Term, 'whenHeld'>): Term => older;`;

/** Fakes and calls that compile with 0.6.0. */
const ELECTION_FAKES = `
  import type { Client, Election, LeadOptions, Term } from 'quorate';
  import { type Mock, type Mocked, vi } from 'vitest';
  declare const client: Client;
  declare const observe: Election['observe'];
  declare const older: Omit<Term, 'lostSignal' | 'whenHeld' | symbol>;
  declare const overrides: Partial<Term>;
  declare const mapped: { [Name in keyof Election]: Mock };
  declare const mocked: Mocked<Election>;
  declare const mockedClient: Mocked<Client>;
  declare const rest: Omit<Client, 'election'>;
  const term: Term = { ...older, lostSignal: undefined, ...overrides };
  const literal: Election = { lead: async (body, options) => body(options?.ttl ? term : older), observe };
  const record: Record<keyof Election, Mock> = { lead: vi.fn(), observe: vi.fn() };
  class FakeElection implements Election {
    private leader = true;
    observe = observe;
    async lead<R>(body: (term: Term) => R | Promise<R>, _options?: LeadOptions): Promise<R> { return body(term); }
  }
  class FakeClient implements Pick<Client, 'election'> {
    election(_name: string): FakeElection { return new FakeElection(); }
  }
  export const clients: Pick<Client, 'election'>[] = [
    new FakeClient(),
    { election: (name) => (name.length > 0 ? literal : record) },
    { election: () => ({ lead: async (body) => body(term), observe }) },
    { election: () => mapped },
    { election: vi.fn(() => mocked) },
    { election: vi.fn((name) => (name.length > 0 ? literal : mocked)) },
    { election: vi.fn<Client['election']>().mockReturnValue(literal) },
    { election: () => ({ lead: vi.fn(async (body) => body(term)), observe }) },
  ];
  export const whole: Client[] = [{ ...rest, election: () => literal }, mockedClient];
  export const cast = { election: (_name: string) => literal } as Client;
  export const partialCast = { election: (_name: string) => ({ observe }) } as Client;
  export const leadCast = { lead: (body: (term: Term) => unknown) => body(term) } as Election;
  export const returned: ReturnType<Client['election']> = new FakeElection();
  export const argument: Parameters<Parameters<Election['lead']>[0]>[0] = term;
  vi.spyOn(client, 'election').mockReturnValue(new FakeElection());
  mockedClient.election.mockImplementation(() => literal);
  mocked.lead.mockImplementation(async (body) => body(term));
  let inferred = client.election('e');
  vi.spyOn(inferred, 'lead').mockImplementation(async (body) => body(term));
  inferred.lead = async (body) => body(term);
  inferred = literal;
  inferred = vi.mocked(inferred);
  inferred = { lead: async (body) => body(term), observe };
  export const wrapper: Election = { lead: (body, options) => inferred.lead(body, options), observe };
  export const bound: Election = { lead: inferred.lead.bind(inferred), observe };
  const solo = { lead: async <R>(body: (own: { token: number }) => R | Promise<R>): Promise<R> => body({ token: 1 }) };
  export const either: number = await (term.token > 0 ? client.election('e') : solo).lead((own) => own.token);
  export const token: number = await inferred.lead<number>((own: Term) => own.token);
  await inferred.lead((own) => own.lostSignal?.addEventListener('abort', (event) => event.type));`;
const ELECTION_CALLS = `
  import type { Client, Election, FullElection, FullTerm, Observation } from 'quorate';
  import { vi } from 'vitest';
  declare const client: Client;
  declare const older: Election;
  const election = client.election('e');
  await using term = await election.campaign({ value: 'a', ttl: 3_000 });
  client.txn().require(term);
  export const current: Observation = await election.leader({ timeout: 1_000 });
  export const isLost: boolean = await older.lead((own) => own.lostSignal.aborted);
  await election.lead((own: FullTerm) => own.whenHeld({ signal: term.lostSignal }));
  export const fake: FullElection = { lead: vi.fn(), observe: vi.fn(), campaign: async () => term, leader: async () => null };
  vi.spyOn(election, 'leader').mockResolvedValue(null);
  export const read = (picked: Pick<FullElection, 'leader'>) => picked.leader!();
  await read(election);
  // @ts-expect-error
  await election.campaign({ forceResign: true });
  // @ts-expect-error
  (await election.leader()).term;
  // @ts-expect-error
  await term.whenHeld(1_000);
  // @ts-expect-error
  await election.lead((own) => own.lostSignal.abort());`;

const WHEN_HELD = `
  import { whenHeld } from 'quorate';
  import type { CronRun, FeedLock, Grant, Job, Lease, Mutex, Partition, Term, WebLock } from 'quorate';
  declare const owner: CronRun | FeedLock | Grant | Job<string> | Lease | Partition | Term | WebLock;
  declare const mutex: Mutex;
  export const held: Promise<void> = whenHeld(owner, { timeout: 1_000 });
  // @ts-expect-error
  await whenHeld(owner, 1_000);
  // @ts-expect-error
  if (await whenHeld(owner)) {}
  // @ts-expect-error
  await whenHeld(mutex);
  // @ts-expect-error
  await whenHeld(mutex.acquire());`;
/** The annotations that the upgrade steps from 0.6.0 recommend. */
const ANNOTATIONS = `
  import type { Client, Term } from 'quorate';
  import { z } from 'zod';
  declare const client: Client, other: Term;
  declare function traced<A extends unknown[], R>(call: (...args: A) => R): (...args: A) => R;
  const election = client.election('e');
  export const count: number = await traced(election.lead.bind(election)<number>)(() => 1);
  await traced(client.queue.bind(client)<string, string>)('q', { value: z.string() }).process((job) => job.value.trim());
  await election.lead((term) => { let current: Term = term; current = other; });`;

/** Declarations, in which the newer version adds the text between « and », and the expected findings. */
const SAMPLES: readonly (readonly [string, ...string[]])[] = [
  ['interface A { a: 1; «b: 1» }', 'A.b: new required field'],
  ['interface A { a: 1; «b?: 1» }'],
  ['type A = "a" «| "b"»', 'A: new member "b"'],
  ['type A = { k: 1 } | { k: 2 } «| { k: 3 }»', 'A: new member { k: 3; }'],
  ['type A = { k: 1 } | { k: 2; «b: 1» }', 'A.b: new required field'],
  ['type A<T> = Record<string, { a: T } & { b: 1; «c: 1» }>', 'A.c: new required field'],
  ['function f(): Promise<{ a: (1 «| 2»)[] }>', 'f().a: new member 2'],
  ['function f(): { a«?»: 1 }', 'f().a: new member undefined'],
  ['function f(a: 1 «| 2, b?: 1»): void'],
  ['function f(«a: 1»): void', 'f(a): removed member undefined'],
  ['function f(g: (a: 1 «| 2») => void): void', 'f(g)(a): new member 2'],
  [
    'class A<T> { m(a?: { a: T; «b: 1» }): void; «n(): void» }',
    'A.m(a).b: new required field',
    'A.n: new class member',
  ],
  ['class A { m«2»(): void }', 'A.m2: new class member', 'A.m: removed'],
];

let api: API;
let project: Project;

/** Returns the declaration file of each entry point. The generated protobuf messages follow protobuf's rules instead. */
function entryPoints(version: Release | 'current'): Map<string, string> {
  const { exports } = JSON.parse(readFileSync(join(folder, version, 'package.json'), 'utf8'));
  const entries = Object.entries<{ types: string }>(exports).filter(([name]) => name !== './proto/*');
  return new Map(entries.map(([name, { types }]) => [name, join(folder, version, types)]));
}

function write(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

function changesOf(files: readonly (readonly string[])[], reportsInternals = false): string[] {
  const changes = new TypeChanges(project.checker, folder);
  changes.reportsInternals = reportsInternals;
  for (const pair of files) {
    const [before, after] = pair.map((file) => {
      const source = project.program.getSourceFile(resolve(folder, file));
      return source && project.checker.getSymbolAtLocation(source);
    });
    if (before === undefined || after === undefined) throw new Error(`a module is missing: ${pair.join(' or ')}`);
    changes.addModule(before, after);
  }
  return changes.list();
}

const errorsOf = (file: string): string[] =>
  project.program.getSemanticDiagnostics(join(folder, file)).map(({ text }) => text);

beforeAll(() => {
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  for (const release of releases) {
    mkdirSync(join(folder, release));
    execFileSync('tar', ['-xzf', releasedFile(release, 'types.tgz'), '-C', join(folder, release)]);
  }
  const filter = (file: string): boolean => !/(cjs|\.js|\.map)$/.test(file);
  for (const name of ['dist', 'package.json']) {
    cpSync(join(root, name), join(folder, 'current', name), {
      recursive: true,
      filter,
    });
  }
  const files = [
    ...[...releases, 'current' as const].flatMap((version) => [
      ...entryPoints(version).values(),
      write(`${version}/program.ts`, PROGRAM),
      write(`${version}/factories.ts`, FAKE_FACTORIES),
    ]),
    write('current/first.ts', FIRST_ATTEMPTS),
    write('current/older.ts', PROGRAM_OF_0_2),
    write('current/wrappers.ts', WRAPPERS),
    write('current/members.ts', NEWER_MEMBERS),
    ...['1e92becd', 'current'].map((version) => write(`${version}/election-fakes.ts`, ELECTION_FAKES)),
    write('current/election-calls.ts', ELECTION_CALLS),
    write('current/when-held.ts', WHEN_HELD),
    write('current/annotations.ts', ANNOTATIONS),
    ...SAMPLES.flatMap(([text], index) => [
      write(`before${index}.d.ts`, `export ${text.replaceAll(/«.*?»/g, '')}`),
      write(`after${index}.d.ts`, `export ${text.replaceAll(/[«»]/g, '')}`),
    ]),
  ];
  const compilerOptions = { strict: true, module: 'nodenext', lib: ['esnext'], types: ['node'] };
  const config = write('tsconfig.json', JSON.stringify({ compilerOptions, files }));
  api = new API({ cwd: folder });
  project = api.updateSnapshot({ openProjects: [config] }).getProject(config) as Project;
});

afterAll(() => {
  api.close();
  rmSync(folder, { recursive: true });
});

describe.each(releases)('the types of release %s', (release) => {
  it('have gained no required field and no union member, and have lost nothing', () => {
    const current = entryPoints('current');
    const changes = changesOf(
      [...entryPoints(release)].map(([name, file]) => [file, current.get(name) ?? name]),
      release === releases.at(-1),
    );
    const accepted = NEW_CLASS_MEMBERS.map((name) => `${name}: new class member`);
    expect(
      changes.filter((change) => !accepted.includes(change)),
      ADVICE,
    ).toEqual([]);
  });

  it('compile the same program as the current types', () => {
    expect([errorsOf(`${release}/program.ts`), errorsOf('current/program.ts')]).toEqual([[], []]);
  });
});

it('factories compile without a target or schema, and so do their older fakes', () => {
  expect(['current/first.ts', '1e92becd/factories.ts', 'current/factories.ts'].map(errorsOf)).toEqual([[], [], []]);
});

it('a test of node:test can return the promise of explore, as in 0.2.0', () => {
  expect(errorsOf('current/older.ts')).toEqual([]);
});

it('a wrapper of connect compiles with and without support for password files', () => {
  expect(errorsOf('current/wrappers.ts')).toEqual([]);
});

it('a call of whenHeld compiles, and so does a fake without that method', () => {
  expect(errorsOf('current/members.ts')).toEqual([]);
});

it.each(['1e92becd', 'current'])('fakes of elections, terms and clients compile with the types of %s', (version) => {
  expect(errorsOf(`${version}/election-fakes.ts`)).toEqual([]);
});

it('campaign, leader and the members of their terms have exact types', () => {
  expect(errorsOf('current/election-calls.ts')).toEqual([]);
});

it('the function whenHeld accepts every owner, and has exact types', () => {
  expect(errorsOf('current/when-held.ts')).toEqual([]);
});

it('generic wrappers and term variables of 0.6.0 compile with annotations', () => {
  expect(errorsOf('current/annotations.ts')).toEqual([]);
});

describe('TypeChanges', () => {
  it.each(SAMPLES.map(([text, ...expected], index) => ({ text, expected, index })))(
    'reports $expected for $text',
    ({ expected, index }) => {
      expect(changesOf([[`before${index}.d.ts`, `after${index}.d.ts`]])).toEqual(expected);
    },
  );
});
