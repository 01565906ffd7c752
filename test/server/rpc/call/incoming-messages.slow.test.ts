import { expect, it } from 'vitest';
import { IncomingMessages } from '../../../../server/rpc/call/incoming-messages.ts';

class FakeStream {
  isPaused = false;
  pause(): void {
    this.isPaused = true;
  }
  resume(): void {
    this.isPaused = false;
  }
}

const bytes = (text: string): Buffer => Buffer.from(text);

async function textsOf(messages: IncomingMessages): Promise<readonly string[]> {
  const texts: string[] = [];
  for await (const message of messages) texts.push(message.toString());
  return texts;
}

it('the iterator over a gRPC request stream yields all messages in order, even those from before iteration', async () => {
  const messages = new IncomingMessages(new FakeStream());
  messages.message(bytes('a'));
  const texts = textsOf(messages);
  await Promise.resolve();
  messages.message(bytes('b'));
  messages.message(bytes('c'));
  messages.halfClosed();
  expect(await texts).toEqual(['a', 'b', 'c']);
});

it('the iterator over a gRPC request stream pauses the stream at four buffered messages until they are read', async () => {
  const stream = new FakeStream();
  const messages = new IncomingMessages(stream);
  let sent = 0;
  while (!stream.isPaused) messages.message(bytes(`${(sent += 1)}`));
  expect(sent).toBe(4);
  const taken = messages[Symbol.asyncIterator]();
  for (const left of [3, 2, 1]) {
    await taken.next();
    expect(stream.isPaused, `${left} left`).toBe(true);
  }
  await taken.next();
  expect(stream.isPaused).toBe(false);
});

it('the iterator over a gRPC request stream throws if the client disconnects without a half-close', async () => {
  const messages = new IncomingMessages(new FakeStream());
  messages.message(bytes('a'));
  const texts = textsOf(messages);
  await Promise.resolve();
  messages.closed();
  await expect(texts).rejects.toThrow('the sender disconnected');
});
