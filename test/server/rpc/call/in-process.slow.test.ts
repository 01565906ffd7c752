import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { IGNORING_READER, type MessageStream } from '../../../../server/rpc/call/message-stream.ts';
import { wireStatusOf } from '../../../../server/rpc/call/errors.ts';
import { InProcessServer, type LocalStatus } from '../../../../server/rpc/call/in-process.ts';
import { MessageBundle } from '../../../../server/rpc/framing/message-bundle.ts';
import type { UnaryCall } from '../../../../server/rpc/call/unary-call.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';

class Setup {
  readonly clock = new VirtualClock();
  readonly server = new InProcessServer(this.clock);
  readonly calls: UnaryCall[] = [];
  readonly streams: MessageStream[] = [];
  readonly ends: string[] = [];
  readonly received: string[] = [];

  constructor() {
    this.server.methods.unary.set('/a/Unary', (call) => this.calls.push(call));
    this.server.methods.streams.set('/a/Stream', (stream) => {
      this.streams.push(stream);
      const message = (bytes: Buffer): void => void this.received.push(bytes.toString());
      return { ...IGNORING_READER, message, closed: () => this.received.push('closed') };
    });
  }

  readonly recordEnd = ({ name, text, quorateCode, quorateDetail }: LocalStatus, response?: Uint8Array): void => {
    this.ends.push([name, quorateCode ?? text, quorateDetail, response?.toString()].filter(Boolean).join(' '));
  };

  unary(method = '/a/Unary', metadata = {}): () => void {
    return this.server.unary(method, Buffer.from('ask'), { timeoutMs: 500, metadata }, this.recordEnd);
  }

  stream(method = '/a/Stream', metadata = {}): ReturnType<InProcessServer['stream']> {
    return this.server.stream(method, metadata, {
      onMessage: (bytes) => this.ends.push(`message ${bytes.toString()}`),
      onEnd: this.recordEnd,
    });
  }
}

describe('a unary call over the in-process gRPC transport', () => {
  it('completes exactly once, and asynchronously', async () => {
    const setup = new Setup();
    setup.unary('/a/Unary', { hasleader: 'true' });
    await setup.clock.settle();
    const [call] = setup.calls;
    expect(call).toMatchObject({ request: Buffer.from('ask'), requiresLeader: true, deadline: 500, isClosed: false });
    call?.respond(Buffer.from('yes'));
    expect(setup.ends).toEqual([]);
    call?.fail(wireStatusOf(new QuorateError('NO_LEADER')));
    await setup.clock.settle();
    expect(setup.ends).toEqual(['OK yes']);
  });

  it('fails with the same status and details as a network call', async () => {
    const setup = new Setup();
    setup.unary();
    await setup.clock.settle();
    setup.calls[0]?.fail(wireStatusOf(new QuorateError('TOO_MANY_OPS', '129 operations, 128 allowed')));
    setup.unary('/a/Nothing');
    await setup.clock.settle();
    expect(setup.ends).toEqual([
      'INVALID_ARGUMENT TOO_MANY_OPS 129 operations, 128 allowed',
      'UNIMPLEMENTED UNIMPLEMENTED /a/Nothing',
    ]);
  });

  it('notifies the handler of a cancellation, and discards a late response', async () => {
    const setup = new Setup();
    const cancel = setup.unary();
    await setup.clock.settle();
    let isClosed = false;
    setup.calls[0]?.onClosed(() => {
      isClosed = true;
    });
    cancel();
    cancel();
    setup.calls[0]?.respond(Buffer.from('late'));
    await setup.clock.settle();
    expect(isClosed).toBe(true);
    expect(setup.ends).toEqual(['CANCELLED the client canceled the call']);
  });

  it('fails with UNAVAILABLE during shutdown, as does a new stream', async () => {
    const setup = new Setup();
    setup.server.drain();
    setup.unary();
    setup.stream();
    await setup.clock.settle();
    expect(setup.ends.toSorted()).toEqual(['UNAVAILABLE STOPPED', 'UNAVAILABLE STOPPED']);
  });
});

describe('an in-process stream', () => {
  it('carries messages in both directions, and delivers a batch as separate messages', async () => {
    const setup = new Setup();
    const stream = setup.stream();
    let isTaken = false;
    stream.send(Buffer.from('hello'), () => {
      isTaken = true;
    });
    await setup.clock.settle();
    expect(setup.received).toEqual(['hello']);
    expect(isTaken).toBe(true);
    const bundle = new MessageBundle();
    bundle.add([Buffer.from('o'), Buffer.from('ne')]);
    bundle.add([Buffer.from('two')]);
    setup.streams[0]?.write(bundle);
    setup.streams[0]?.write(Buffer.from('three'));
    await setup.clock.settle();
    expect(setup.ends).toEqual(['message one', 'message two', 'message three']);
  });

  it("ends with the handler's status, or UNIMPLEMENTED for an unknown method", async () => {
    const setup = new Setup();
    setup.stream();
    setup.stream();
    setup.stream('/a/Nothing');
    await setup.clock.settle();
    setup.streams[0]?.end();
    setup.streams[1]?.end(wireStatusOf(new QuorateError('NO_LEADER')));
    await setup.clock.settle();
    expect(setup.ends.toSorted()).toEqual(['OK', 'UNAVAILABLE NO_LEADER', 'UNIMPLEMENTED UNIMPLEMENTED /a/Nothing']);
    expect(setup.received).toEqual(['closed', 'closed']);
  });

  it('closes on the server when the client cancels', async () => {
    const setup = new Setup();
    const stream = setup.stream();
    await setup.clock.settle();
    stream.cancel();
    stream.cancel();
    setup.streams[0]?.write(Buffer.from('late'));
    await setup.clock.settle();
    expect(setup.received).toEqual(['closed']);
    expect(setup.ends).toEqual(['CANCELLED the client canceled the call']);
  });

  it('applies backpressure to the server while the client is paused', async () => {
    const setup = new Setup();
    const stream = setup.stream();
    await setup.clock.settle();
    stream.pause();
    let written = 0;
    while (written < 100 && setup.streams[0]?.write(Buffer.from(String(written))) === true) written += 1;
    await setup.clock.settle();
    expect(written).toBeLessThan(100);
    expect(setup.ends).toEqual([]);
    stream.resume();
    await setup.clock.settle();
    expect(setup.ends.length).toBe(written + 1);
  });

  it('applies backpressure to the client while the server is paused', async () => {
    const setup = new Setup();
    const stream = setup.stream();
    await setup.clock.settle();
    setup.streams[0]?.pause();
    let taken = 0;
    const send = (): void => stream.send(Buffer.from('x'), () => (taken += 1));
    for (let count = 0; count < 100; count += 1) send();
    await setup.clock.settle();
    expect(taken).toBeLessThan(100);
    setup.streams[0]?.resume();
    await setup.clock.settle();
    expect(taken).toBe(100);
  });

  it('ends with UNAVAILABLE when the server closes', async () => {
    const setup = new Setup();
    setup.stream();
    await setup.clock.settle();
    setup.server.close();
    await setup.clock.settle();
    expect(setup.ends).toEqual(['UNAVAILABLE STOPPED']);
  });
});
