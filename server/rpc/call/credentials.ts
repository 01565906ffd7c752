/** What a call says of who makes it, wherever it came from. */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Metadata } from '@grpc/grpc-js';
import type { Credentials } from '../../member/auth/auth-member.js';

/** A call as grpc-js has it, or a stream of a client in this process, which has no address. */
export interface NamedCall {
  readonly metadata: Metadata;
  /** Known already: the call came on a connection that was not gRPC's. */
  readonly credentials?: Credentials | undefined;
  getPeer?(): string;
  getAuthContext?(): { readonly sslPeerCertificate?: { readonly subject?: { readonly CN?: string | string[] } } };
}

/** The address of callers without one. */
export const HERE = 'this process';
const BEARER = /^bearer /i;
const TRACEPARENT = 'traceparent';

export function credentialsOf(call: NamedCall): Credentials {
  if (call.credentials !== undefined) return call.credentials;
  // Of a call that is over grpc-js does not know it any more, and then people want to know whose it was.
  const address = call.getPeer?.() ?? HERE;
  return {
    token: tokenIn((name) => call.metadata.get(name)[0]),
    certificateName: () => commonName(call.getAuthContext?.().sslPeerCertificate),
    address: () => address,
    traceparent: () => textIn(call.metadata.get(TRACEPARENT)[0]),
  };
}

/** `address`: of `socket`, which does not know it any more once it is closed. */
export function credentialsIn(
  headers: Readonly<Record<string, string | string[] | undefined>>,
  socket: Socket | undefined,
  address: string,
): Credentials {
  return {
    token: tokenIn((name) => headers[name]),
    certificateName: () => certificateNameOn(socket),
    address: () => address,
    traceparent: () => textIn(headers[TRACEPARENT]),
  };
}

/** Of a call that is made in this process for somebody on a connection. */
export function credentialsOn(socket: Socket, metadata: Metadata): Credentials {
  const address = addressOn(socket);
  return {
    ...credentialsOf({ metadata }),
    certificateName: () => certificateNameOn(socket),
    address: () => address,
  };
}

function certificateNameOn(socket: Socket | undefined): string | undefined {
  return socket instanceof TLSSocket && socket.authorized ? commonName(socket.getPeerCertificate()) : undefined;
}

export function addressOn({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}

function textIn(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}

/** etcd's clients send the bare token, and some of them put a word in front. */
function tokenIn(header: (name: string) => unknown): string | undefined {
  const value = header('token') ?? header('authorization');
  return typeof value === 'string' ? value.replace(BEARER, '') : undefined;
}

function commonName(certificate: { readonly subject?: { readonly CN?: string | string[] } } | undefined) {
  const name = certificate?.subject?.CN;
  return typeof name === 'string' && name !== '' ? name : undefined;
}
