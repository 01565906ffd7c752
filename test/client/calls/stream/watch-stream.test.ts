import { Event_EventType } from '../../../../proto/gen/etcd/mvcc.ts';
import { WatchRequest, WatchResponse } from '../../../../proto/gen/etcd/watch.ts';
import { describe, expect, it } from 'vitest';
import { noTokens } from '../../../../client/calls/authenticator.ts';
import type { WatchNotification, WatchFeed } from '../../../../client/calls/stream/watch-feed.ts';
import { WatchStream } from '../../../../client/calls/stream/watch-stream.ts';
import { History } from '../../../../client/calls/history.ts';
import { OpenStreams } from '../../../../client/calls/stream/member-stream.ts';
import { type Revision, revision } from '../../../../client/core/ids.ts';
import { QuorateError } from '../../../../client/core/quorate-error.ts';
import { namespaceFrom } from '../../../../client/wire/key-range.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { ScriptedMembers } from '../../scripted-streams.ts';

class Setup {
  readonly clock = new VirtualClock();
  readonly members = new ScriptedMembers();
  readonly openStreams = new OpenStreams();
  readonly history = new History({
    clock: this.clock,
    random: { below: () => 0 },
    stats: { seenRevision: 0 },
    onReplaced: ({ revision }) => this.openStreams.resetHistory(revision),
  });
  readonly reconnects: string[] = [];
  readonly warnings: string[] = [];
  readonly stream: WatchStream;
  readonly feed: WatchFeed;
  refresh = (): Promise<void> => Promise.resolve();
  below = (_bound: number): number => 0;

  constructor(from?: number) {
    this.stream = new WatchStream({
      connections: this.members.manager(this.clock),
      tokens: { ...noTokens, refresh: () => this.refresh() },
      namespace: namespaceFrom('ns/'),
      clock: this.clock,
      random: { below: (bound) => this.below(bound) },
      openStreams: this.openStreams,
      history: this.history,
      logger: { warn: (text) => void this.warnings.push(text) },
      onReconnect: (member, reason) => this.reconnects.push(`${member} ${reason}`),
    });
    this.feed = this.open(from);
  }

  open(from?: number): WatchFeed {
    return this.stream.open({ range: { prefix: 'k' }, from, prevKv: false });
  }

  /** The requests on the latest stream: `+` and a start revision for a create, `-` and a watcher ID for a cancel. */
  get requested(): string {
    return this.members.last.sent.map((bytes) => requested(WatchRequest.decode(bytes))).join(' ');
  }

  deliver(answer: Parameters<typeof WatchResponse.fromPartial>[0]): void {
    this.members.last.deliver(WatchResponse.encode(WatchResponse.fromPartial(answer)).finish());
  }

  created(revision: number, watchId = 0): void {
    const header = { revision: BigInt(revision) };
    this.deliver({ header, created: true, watchId: BigInt(watchId) });
  }

  /** Sends one put event for each revision. */
  events(...revisions: readonly number[]): void {
    this.eventsOf(0, ...revisions);
  }

  eventsOf(watchId: number, ...revisions: readonly number[]): void {
    this.deliver({
      header: { revision: BigInt(revisions.at(-1) ?? 0) },
      watchId: BigInt(watchId),
      events: revisions.map((revision) => ({
        type: Event_EventType.PUT,
        kv: { key: Buffer.from(`ns/k${revision}`), modRevision: BigInt(revision) },
      })),
    });
  }

  async next(feed = this.feed): Promise<string> {
    return received(await feed.next());
  }
}

function requested({ requestUnion }: WatchRequest): string {
  if (requestUnion?.$case === 'createRequest') return `+${requestUnion.value.startRevision}`;
  return requestUnion?.$case === 'cancelRequest' ? `-${requestUnion.value.watchId}` : '?';
}

function received(notifications: WatchNotification | undefined): string {
  if (notifications === undefined) return 'over';
  if (notifications.kind !== 'events') return `${notifications.kind} ${notifications.revision}`;
  return notifications.events.map((event) => (event.kind === 'put' ? event.kv.key : event.key)).join(' ');
}

/**
 * Sets up a watch whose stream breaks and reconnects to a different cluster. `newest` supplies that cluster's revision.
 */
async function watchOfFormerCluster() {
  const setup = new Setup();
  const newest = Promise.withResolvers<Revision>();
  setup.history.begin(() => newest.promise);
  setup.created(7);
  setup.members.last.end();
  await setup.clock.advance(10);
  return { setup, newest };
}

describe('the watch stream', () => {
  it('delivers the creation revision and events of a watch, and closes once no watch remains', async () => {
    const setup = new Setup();
    expect(setup.requested).toBe('+0');
    expect(setup.members.last.metadata).toEqual({ hasleader: 'true', 'quorate-heartbeats': 'true' });
    setup.created(7);
    setup.events(8, 8, 9);
    expect(await setup.next()).toBe('began 7');
    expect(await setup.next()).toBe('k8 k8 k9');
    setup.feed.end();
    expect(await setup.next()).toBe('over');
    expect(setup.requested).toBe('+0 -0');
    await setup.clock.advance(1_000);
    expect(setup.members.last.isOver).toBe(true);
    expect(setup.clock.pendingTimers).toBe(0);
  });

  it('resumes on another member at the next revision, without duplicate events', async () => {
    const setup = new Setup();
    setup.created(7);
    setup.events(8);
    setup.members.last.end();
    await setup.clock.advance(10);
    expect(setup.members.last.member).toBe('b:1');
    expect(setup.requested).toBe('+9');
    setup.created(8);
    setup.events(8, 9);
    expect([await setup.next(), await setup.next(), await setup.next()]).toEqual(['began 7', 'k8', 'k9']);
    expect(setup.reconnects).toEqual(['a:1 Connection dropped']);
  });

  it('resumes after the revision at which the watch was created if it breaks before the first event', async () => {
    const setup = new Setup();
    setup.created(7);
    setup.members.last.end();
    await setup.clock.advance(10);
    expect(setup.requested).toBe('+8');
    setup.created(20);
    setup.events(8, 15);
    expect([await setup.next(), await setup.next()]).toEqual(['began 7', 'k8 k15']);
  });

  it('creates the watch again if it breaks before the creation is confirmed', async () => {
    const setup = new Setup();
    setup.members.last.end();
    await setup.clock.advance(10);
    expect(setup.requested).toBe('+0');
    setup.created(9);
    expect(await setup.next()).toBe('began 9');
  });

  it('advances its resume revision on a progress notification', async () => {
    const setup = new Setup(5);
    expect(setup.requested).toBe('+5');
    setup.created(7);
    setup.deliver({ header: { revision: 1_000n } });
    setup.members.last.end();
    await setup.clock.advance(10);
    expect(setup.requested).toBe('+1001');
  });

  it('reports a periodic progress notification to a reader whose request the member has ignored', async () => {
    const setup = new Setup(5);
    setup.created(7);
    setup.deliver({ header: { revision: 8n } });
    setup.feed.requestProgress();
    setup.deliver({ header: { revision: 9n } });
    setup.events(10);
    expect(await setup.next()).toBe('began 7');
    expect(await setup.feed.next()).toEqual({ kind: 'events', events: [], revision: 9 });
  });

  it('drops events before the start revision that a lagging member sends', async () => {
    const setup = new Setup(10);
    setup.created(3);
    setup.events(4);
    setup.events(9, 10);
    expect([await setup.next(), await setup.next()]).toEqual(['began 3', 'k10']);
  });

  it('reports a compaction and resumes at the compact revision', async () => {
    const setup = new Setup(5);
    setup.deliver({ header: { revision: 50n }, created: true, canceled: true, compactRevision: 30n });
    expect(await setup.next()).toBe('compacted 30');
    expect(setup.requested).toBe('+5 +30');
    setup.created(50, 1);
    setup.deliver({ header: { revision: 90n }, watchId: 1n, canceled: true, compactRevision: 80n });
    expect([await setup.next(), await setup.next()]).toEqual(['began 50', 'compacted 80']);
    expect(setup.requested).toBe('+5 +30 +80');
  });

  it.each([
    ['a "no leader" error', () => ({ name: 'UNAVAILABLE', text: 'etcdserver: no leader', wasSent: true }) as const],
    [
      'a rejection by a learner',
      () =>
        ({ name: 'FAILED_PRECONDITION', text: 'etcdserver: rpc not supported for learner', wasSent: true }) as const,
    ],
    ['an unexpected status', () => ({ name: 'DATA_LOSS', text: 'boom', wasSent: true }) as const],
    ['an end with status OK', () => ({ name: 'OK', text: '', wasSent: true }) as const],
  ])('reconnects when the member ends it with %s', async (_name, status) => {
    const setup = new Setup();
    setup.members.last.end(status());
    await setup.clock.advance(10);
    expect(setup.members.streams.length).toBe(2);
  });

  it('fails over if a member does not respond or sends a malformed message', async () => {
    const setup = new Setup();
    await setup.clock.advance(3_000);
    const [first, second] = setup.members.streams;
    expect([first?.isOver, second?.member, second?.sent.length]).toEqual([true, 'b:1', 1]);
    // The second stream's timeout starts with its first request.
    await setup.clock.advance(2_500);
    expect(second?.isOver).toBe(false);
    second?.deliver(Uint8Array.of(0xff));
    await setup.clock.advance(10);
    expect(second?.isOver).toBe(true);
    expect(setup.members.streams.filter(({ isOver, sent }) => !isOver && sent.length > 0)).toHaveLength(1);
  });

  it('extends its response timeout while bytes keep arriving', async () => {
    const setup = new Setup();
    setup.created(7);
    setup.open();
    const receive = async (seconds: number): Promise<void> => {
      for (let second = 0; second < seconds; second += 1) {
        setup.members.bytesReceived += 100_000;
        await setup.clock.advance(1_000);
      }
    };
    await receive(20);
    setup.events(8);
    setup.created(8, 1);
    expect(setup.reconnects).toEqual([]);
    setup.open();
    await receive(5);
    await setup.clock.advance(4_000);
    expect(setup.reconnects).toEqual(['a:1 the member stopped responding']);
  });

  it('rejects on a non-retryable error', async () => {
    const refused = new Setup();
    const cancelReason = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';
    refused.deliver({ created: true, canceled: true, cancelReason, cancelDetail: 'the user' });
    await expect(refused.next()).rejects.toMatchObject({ code: 'PERMISSION_DENIED', detail: 'the user' });
    const unknown = new Setup();
    unknown.members.last.end({ name: 'UNIMPLEMENTED', text: 'x', wasSent: true });
    await expect(unknown.next()).rejects.toMatchObject({ code: 'UNIMPLEMENTED' });
  });

  it('refreshes a rejected auth token, and fails if the login is rejected', async () => {
    const setup = new Setup();
    const end = { name: 'UNAUTHENTICATED', text: 'etcdserver: invalid auth token', wasSent: true } as const;
    setup.members.last.end(end);
    await setup.clock.advance(1);
    expect(setup.members.streams.length).toBe(2);
    setup.refresh = () => Promise.reject(new QuorateError('AUTHENTICATION_FAILED'));
    setup.members.last.end(end);
    await expect(setup.next()).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED' });
  });

  it('backs off token refreshes while every token is rejected', async () => {
    const setup = new Setup();
    const end = { name: 'UNAUTHENTICATED', text: 'etcdserver: invalid auth token', wasSent: true } as const;
    setup.members.onStream = (stream) => void setup.clock.setTimer(() => stream.end(end), 1);
    setup.below = (bound) => bound - 1;
    setup.members.last.end(end);
    await setup.clock.advance(10_000);
    expect([setup.members.streams.length > 5, setup.members.streams.length < 25]).toEqual([true, true]);
  });

  it('reconnects and resumes all watches if a new watch is rejected for an invalid token', async () => {
    const setup = new Setup();
    setup.created(7);
    setup.open();
    const cancelReason = 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token';
    setup.deliver({ created: true, canceled: true, watchId: -1n, cancelReason });
    await setup.clock.advance(1);
    expect(setup.members.streams.length).toBe(2);
    expect(setup.requested).toBe('+8 +0');
  });

  it('multiplexes all watches of a client, and routes events by watch ID', async () => {
    const setup = new Setup();
    const other = setup.open(5);
    setup.created(7, 0);
    setup.created(7, 1);
    setup.eventsOf(1, 5, 8);
    setup.eventsOf(0, 8);
    expect([await setup.next(), await setup.next()]).toEqual(['began 7', 'k8']);
    expect([await setup.next(other), await setup.next(other)]).toEqual(['began 7', 'k5 k8']);
    setup.members.last.end();
    await setup.clock.advance(10);
    expect(setup.members.streams.length).toBe(2);
    expect(setup.requested).toBe('+9 +9');
  });

  it('suspends and later resumes the watch of a slow consumer, without blocking other watches', async () => {
    const setup = new Setup();
    const other = setup.open();
    setup.created(1, 0);
    setup.created(1, 1);
    for (let revision = 2; revision <= 80; revision += 1) setup.events(revision);
    expect(setup.requested).toBe('+0 +0 -0');
    setup.eventsOf(1, 81);
    expect([await setup.next(other), await setup.next(other)]).toEqual(['began 1', 'k81']);
    for (let count = 0; count < 32; count += 1) await setup.next();
    expect(setup.requested).toBe('+0 +0 -0');
    expect(await setup.next()).toBe('k33');
    expect(setup.requested).toBe('+0 +0 -0 +65');
    setup.created(81, 2);
    setup.eventsOf(2, 65, 66);
    for (let revision = 34; revision <= 64; revision += 1) expect(await setup.next()).toBe(`k${revision}`);
    expect(await setup.next()).toBe('k65 k66');
  });

  it('leaks no stream or timer after 10,000 watches that are canceled at once', async () => {
    const setup = new Setup();
    setup.created(1);
    for (let count = 1; count <= 10_000; count += 1) {
      setup.open().end();
      setup.created(1, count);
    }
    const { sent } = setup.members.last;
    expect(sent.length).toBe(20_001);
    setup.feed.end();
    await setup.clock.advance(1_000);
    expect(setup.members.streams.map(({ isOver }) => isOver)).toEqual([true]);
    expect(setup.clock.pendingTimers).toBe(0);
  });

  it('retries a watch rejected with "too many requests", without affecting other watches', async () => {
    const setup = new Setup();
    const other = setup.open();
    setup.deliver({ created: true, canceled: true, cancelReason: 'etcdserver: too many requests' });
    setup.created(3, 1);
    await setup.clock.advance(10);
    expect(setup.requested).toBe('+0 +0 +0');
    expect(await setup.next(other)).toBe('began 3');
    expect(setup.members.streams.length).toBe(1);
  });

  it("reports missed events if the whole cluster's revision has gone back, but not if one member lags", async () => {
    const setup = new Setup();
    let newest = revision(20);
    let questions = 0;
    setup.history.begin(async () => {
      questions += 1;
      return newest;
    });
    setup.created(7);
    setup.events(20);
    setup.members.last.end();
    await setup.clock.advance(10);
    setup.created(15);
    await setup.clock.advance(10);
    expect([questions, setup.members.streams.length]).toEqual([1, 2]);
    newest = revision(3);
    setup.members.last.end();
    await setup.clock.advance(10);
    setup.created(2);
    await setup.clock.advance(10);
    expect(setup.members.streams.length).toBe(4);
    expect(setup.requested).toBe('+4');
    expect([await setup.next(), await setup.next(), await setup.next()]).toEqual(['began 7', 'k20', 'compacted 4']);
    setup.created(3);
    setup.events(4);
    expect(await setup.next()).toBe('k4');
  });

  it('reports missed events only once after it reconnects to a cluster restored from a backup', async () => {
    const { setup, newest } = await watchOfFormerCluster();
    setup.history.clusterReplaced();
    setup.created(100);
    setup.deliver({ watchId: 0n, canceled: true, compactRevision: 100n });
    setup.created(100, 1);
    setup.eventsOf(1, 101, 102);
    // The revision is read before the second event, but the response arrives after it.
    newest.resolve(revision(101));
    await setup.clock.advance(10);
    expect(setup.requested).toBe('+103');
    setup.created(102);
    setup.events(103);
    const notifications = [await setup.next(), await setup.next(), await setup.next(), await setup.next()];
    expect(notifications).toEqual(['began 7', 'compacted 100', 'k101 k102', 'k103']);
  });

  it('delivers no event twice after the cluster is replaced by one that continues its revision numbers', async () => {
    const { setup, newest } = await watchOfFormerCluster();
    setup.history.clusterReplaced();
    setup.created(9);
    setup.events(8, 9);
    newest.resolve(revision(8));
    await setup.clock.advance(10);
    expect(setup.requested).toBe('+10');
    expect([await setup.next(), await setup.next(), await setup.next()]).toEqual(['began 7', 'k8 k9', 'compacted 10']);
  });

  it('resolves pending reads and stops reconnecting when it is closed', async () => {
    const setup = new Setup();
    const next = setup.next();
    setup.openStreams.close();
    expect(await next).toBe('over');
    await setup.clock.advance(10_000);
    expect(setup.members.streams.length).toBe(1);
    expect(setup.clock.pendingTimers).toBe(0);
  });
});

it('a watch does not report missed events merely because it is connected to a lagging member', async () => {
  const setup = new Setup(21);
  setup.history.begin(() => Promise.resolve(revision(20)));
  setup.created(5);
  await setup.clock.settle();
  setup.events(21);
  const kinds = [(await setup.feed.next())?.kind, (await setup.feed.next())?.kind];
  expect([kinds, setup.warnings, setup.requested]).toEqual([['began', 'events'], [], '+21']);
});

describe('a fragmented watch response', () => {
  /** Returns a watch that has received the first fragment of revision 8. */
  async function afterFragment(): Promise<Setup> {
    const setup = new Setup();
    setup.created(7);
    await setup.next();
    const events = [{ kv: { key: Buffer.from('ns/first'), modRevision: 8n } }];
    setup.deliver({ header: { revision: 8n }, fragment: true, events });
    return setup;
  }

  it('is delivered as one batch, even if its last fragment is empty', async () => {
    const [full, empty] = [await afterFragment(), await afterFragment()];
    full.events(8);
    empty.deliver({ header: { revision: 8n } });
    expect([await full.next(), await empty.next()]).toEqual(['first k8', 'first']);
  });

  it('is requested again from its start if the stream breaks', async () => {
    const setup = await afterFragment();
    setup.members.last.end();
    await setup.clock.advance(10);
    expect(setup.requested).toBe('+8');
    setup.created(7);
    setup.events(8);
    expect(await setup.next()).toBe('k8');
  });

  it('is discarded if a compaction cancels the watcher', async () => {
    const setup = await afterFragment();
    setup.deliver({ canceled: true, compactRevision: 9n });
    expect(await setup.next()).toBe('compacted 9');
  });

  it("that exceeds the member's size limit fails the watch with RESPONSE_TOO_LARGE", async () => {
    const setup = await afterFragment();
    const cancelReason =
      'rpc error: code = ResourceExhausted desc = quorate: response is too large: 9 bytes, at most 8';
    setup.deliver({ canceled: true, cancelReason });
    await expect(setup.next()).rejects.toMatchObject({ code: 'RESPONSE_TOO_LARGE' });
  });
});
