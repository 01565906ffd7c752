/** Extracts a client's token, certificate name, address and trace context from the headers of a call. */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { CLIENT_NAME_HEADER, decodeClientName } from '../../../common/client-name.ts';
import { HEARTBEATS_HEADER } from '../../../common/heartbeats.ts';
import type { Credentials } from '../../member/auth/auth-member.ts';

/** Request headers or gRPC metadata, with lowercase names. */
export type CallMetadata = Readonly<Record<string, unknown>>;

/** The address that logs show for an in-process client. */
export const HERE = 'this process';
const BEARER = /^bearer /i;

/** Returns the credentials of a call. `address` is passed separately because a closed socket no longer reports it. */
export function credentialsIn(metadata: CallMetadata, socket: Socket | undefined, address: string): Credentials {
  return {
    // etcd clients send the bare token; some prefix it with "Bearer ".
    token: textIn(metadata['token'] ?? metadata['authorization'])?.replace(BEARER, ''),
    certificateName: () =>
      socket instanceof TLSSocket && socket.authorized ? commonName(socket.getPeerCertificate()) : undefined,
    address: () => address,
    clientName: () => decodeClientName(metadata[CLIENT_NAME_HEADER]),
    traceparent: () => textIn(metadata['traceparent']),
    wantsHeartbeats: metadata[HEARTBEATS_HEADER] === 'true',
  };
}

/** Returns whether the client set etcd's `hasleader: true`, which requests an error when there is no leader. */
export function requiresLeader(metadata: CallMetadata): boolean {
  return metadata['hasleader'] === 'true';
}

/** Returns the remote `host:port` of a socket. */
export function addressOn({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}

/** Returns the subject's common name, or undefined unless the certificate has exactly one that is not empty. */
export function commonName(
  certificate: { readonly subject?: { readonly CN?: string | string[] } } | undefined,
): string | undefined {
  return textIn(certificate?.subject?.CN) || undefined;
}

function textIn(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}
