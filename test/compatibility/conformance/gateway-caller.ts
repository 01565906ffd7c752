/**
 * Makes protobuf calls through the JSON gateway, by converting requests and responses to JSON and back. A response is
 * accepted only in etcd's JSON format: .proto field names, 64-bit integers as strings, and no default values.
 */
import { Agent, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { isDeepStrictEqual } from 'node:util';
import { type DescMessage, fromBinary, fromJson, type JsonValue, toBinary, toJson } from '@bufbuild/protobuf';
import { gatewayMethods } from '../../../server/http/gateway/methods.ts';
import type { RawAnswer } from '../../harness/raw-client.ts';
import type { Caller } from './call.ts';

/** The gateway's methods, by gRPC method path. */
const methods = new Map([...gatewayMethods()].map(([url, method]) => [method.path, { url, ...method }]));

/** Matches the 64-bit integer fields. No base64 value can match. */
const longIntegers = /"(limit|lease|version|ID|TTL|\w*revision|\w*Revision)":"(-?\d+)"/g;

export class GatewayCaller implements Caller {
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });
  #sent = 0;
  readonly endpoint: string;

  /** `endpoint` is host:port. */
  constructor(endpoint: string) {
    this.endpoint = endpoint;
  }

  /** Rejects if the response is not in the format of etcd's gateway. */
  async call(path: string, message: Uint8Array): Promise<RawAnswer> {
    const method = methods.get(path);
    if (method === undefined) throw new Error(`the gateway has no path for ${path}`);
    const { status, body } = await this.#post(method.url, this.#spell(method.request, message));
    try {
      const json = JSON.parse(body) as JsonValue;
      return status === 200 ? { ok: true, bytes: bytesOf(method.response, json) } : refusal(status, json);
    } catch (error) {
      throw new Error(`${this.endpoint}${method.url} answered ${status} ${body.slice(0, 1000)}`, { cause: error });
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  /** Writes a request as JSON. Rotates through four styles: two for field names times two for 64-bit integers. */
  #spell(type: DescMessage, message: Uint8Array): string {
    const way = this.#sent % 4;
    this.#sent += 1;
    const json = JSON.stringify(toJson(type, fromBinary(type, message), { useProtoFieldName: way % 2 === 0 }));
    return way < 2 ? json : json.replace(longIntegers, '"$1":$2');
  }

  #post(url: string, body: string): Promise<{ readonly status: number; readonly body: string }> {
    return new Promise((resolve, reject) => {
      const outgoing = request(`http://${this.endpoint}${url}`, { method: 'POST', agent: this.#agent }, (answer) => {
        text(answer).then((content) => resolve({ status: answer.statusCode ?? 0, body: content }), reject);
      });
      outgoing.on('error', reject);
      outgoing.end(body);
    });
  }
}

function bytesOf(type: DescMessage, json: JsonValue): Buffer {
  const message = fromJson(type, json);
  const expected = toJson(type, message, { useProtoFieldName: true });
  if (!isDeepStrictEqual(json, expected)) throw new Error(`etcd writes ${JSON.stringify(expected)}`);
  return Buffer.from(toBinary(type, message));
}

function refusal(httpStatus: number, json: JsonValue): RawAnswer {
  const { code, message } = json as { readonly code: number; readonly message: string };
  // Quorate keeps two traits of etcd 3.4's gateway: the field `error`, and status 412 instead of 400 for code 9.
  const forms = [
    { message, code },
    { error: message, message, code },
  ];
  if (!forms.some((form) => isDeepStrictEqual(json, form))) throw new Error('this is no refusal of etcd');
  return { ok: false, code, text: message, httpStatus: code === 9 && httpStatus === 412 ? 400 : httpStatus };
}
