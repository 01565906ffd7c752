/** Tests one Http2Stream against a fake connection that records what the stream sends. */
import { describe, expect, it } from 'vitest';
import { frameType, type Frame } from '../../../../server/rpc/http2/frames.ts';
import { type DataReader, Http2Stream, type StreamTransport } from '../../../../server/rpc/http2/stream.ts';

const WINDOW = 100_000;

class RecordingTransport implements StreamTransport {
  sendable = WINDOW;
  readonly windowBytes = WINDOW;
  readonly frames: Frame[] = [];
  waits = 0;
  given = 0;

  send(frame: Frame): void {
    this.frames.push(frame);
    if (frame.type === frameType.data) this.sendable -= frame.payload.length;
  }
  sendHeaders(stream: number, payload: Buffer): void {
    this.send({ type: frameType.headers, flags: 0, stream, payload });
  }
  wait(): void {
    this.waits += 1;
  }
  taken(bytes: number): void {
    this.given += bytes;
  }
  forget(): void {
    // There is only one stream.
  }
}

function reader(parts: Partial<DataReader>): DataReader {
  const noop = (): void => undefined;
  return { data: noop, ended: noop, drained: noop, closed: noop, ...parts };
}

describe('writing to an Http2Stream', () => {
  it('signals drain once, even if the writer ignored backpressure', () => {
    const transport = new RecordingTransport();
    const stream = new Http2Stream(1, transport, 10);
    let drains = 0;
    stream.setReader(reader({ drained: () => (drains += 1) }));
    expect(stream.write(Buffer.alloc(70_000))).toBe(false);
    stream.widen(1);
    transport.sendable = 0;
    // Send some data, so that the queue drops below the backpressure limit.
    transport.sendable = 20_000;
    stream.widen(20_000);
    expect(stream.write(Buffer.alloc(1))).toBe(false);
    expect(drains).toBe(0);
    transport.sendable = WINDOW;
    stream.widen(WINDOW);
    expect(drains).toBe(1);
  });

  it('never signals drain from inside write(), which could reorder data', () => {
    const transport = new RecordingTransport();
    const stream = new Http2Stream(1, transport, 2 * WINDOW);
    let drains = 0;
    stream.setReader(reader({ drained: () => (drains += 1) }));
    transport.sendable = 0;
    expect(stream.write(Buffer.alloc(70_000))).toBe(false);
    transport.sendable = WINDOW;
    for (const _ of [1, 2]) expect(stream.write(Buffer.alloc(1))).toBe(false);
    expect([transport.sendable, drains]).toEqual([WINDOW - 70_002, 0]);
    // A real connection pumps every waiting stream.
    expect(transport.waits).toBeGreaterThan(0);
    stream.pump();
    expect(drains).toBe(1);
  });
});

describe('reading from an Http2Stream', () => {
  it('delivers data in order if the reader pauses and resumes inside its callback', () => {
    const stream = new Http2Stream(1, new RecordingTransport(), WINDOW);
    const received: string[] = [];
    stream.setReader(
      reader({
        data(bytes) {
          received.push(`${bytes.toString()} begins`);
          stream.pause();
          stream.resume();
          received.push(`${bytes.toString()} ends`);
        },
        ended: () => received.push('end'),
      }),
    );
    stream.pause();
    const long = 'b'.repeat(5_000);
    for (const text of ['a', long, 'c']) stream.receive(Buffer.from(text), text.length);
    stream.receiveEnd();
    stream.resume();
    const begun = received.filter((text) => text.endsWith('begins'));
    expect(received).toEqual([...begun.flatMap((text) => [text, text.replace('begins', 'ends')]), 'end']);
    expect(begun.map((text) => text.replace(' begins', '')).join('')).toBe(`a${long}c`);
  });

  it('calls the closed callback of a reader that attaches after the stream was reset', () => {
    const stream = new Http2Stream(1, new RecordingTransport(), WINDOW);
    stream.reset(0);
    let closes = 0;
    stream.setReader(reader({ closed: () => (closes += 1) }));
    expect(closes).toBe(1);
  });

  it('coalesces tiny DATA frames while the reader is paused', () => {
    const transport = new RecordingTransport();
    const stream = new Http2Stream(1, transport, WINDOW);
    const received: Buffer[] = [];
    stream.setReader(reader({ data: (bytes) => received.push(bytes) }));
    stream.pause();
    for (let at = 0; at < 50_000; at += 1) stream.receive(Buffer.of(at % 256), 1);
    for (let at = 0; at < 50_000; at += 1) stream.receive(Buffer.alloc(0), 0);
    expect(transport.given).toBe(0);
    stream.resume();
    expect(received.length).toBeLessThan(100);
    expect(Buffer.concat(received).equals(Buffer.from(Array.from({ length: 50_000 }, (_, at) => at % 256)))).toBe(true);
    expect(transport.given).toBe(50_000);
  });
});
