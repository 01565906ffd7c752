/** A DNS server on loopback that serves only SRV and PTR records. */
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { answerTo, questionIn } from './dns-message.ts';

const TYPE_PTR = 12;
const TYPE_SRV = 33;

export class DnsServer {
  /** Maps each name to the host:port targets of its SRV records. */
  readonly records = new Map<string, readonly string[]>();
  /** Maps each name to the host names of its PTR records. */
  readonly pointers = new Map<string, readonly string[]>();
  readonly asked: string[] = [];
  readonly #socket: Socket = createSocket('udp4');

  /** Starts the server and returns its host:port. */
  async listen(): Promise<string> {
    this.#socket.on('message', (question, { port, address }) => {
      this.#socket.send(this.#answer(question), port, address);
    });
    this.#socket.bind(0, '127.0.0.1');
    await once(this.#socket, 'listening');
    return `127.0.0.1:${this.#socket.address().port}`;
  }

  async close(): Promise<void> {
    this.#socket.close();
    await once(this.#socket, 'close');
  }

  #answer(message: Buffer): Buffer {
    const { name, type } = questionIn(message);
    this.asked.push(name);
    if (type === TYPE_PTR) return answerTo(message, this.pointers.get(name.toLowerCase())?.map(encodeName));
    return answerTo(message, type === TYPE_SRV ? this.records.get(name.toLowerCase())?.map(dataOf) : undefined);
  }
}

function dataOf(target: string): Buffer {
  const [host = '', port] = target.split(':');
  // Priority and weight come first and are left at 0.
  const head = Buffer.alloc(6);
  head.writeUInt16BE(Number(port), 4);
  return Buffer.concat([head, encodeName(host)]);
}

function encodeName(host: string): Buffer {
  const labels = host.split('.').map((label) => Buffer.concat([Buffer.of(label.length), Buffer.from(label)]));
  return Buffer.concat([...labels, Buffer.of(0)]);
}
