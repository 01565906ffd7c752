/** Converts grpc-js statuses to the CallStatus type of the Transport interface. */
import { type Metadata as GrpcMetadata, type StatusObject, status } from '@grpc/grpc-js';
import { plainText } from './connect-failure.ts';
import type { CallStatus, StatusName } from './transport.ts';

/** Converts a status and its Quorate trailers. Pass false for `wasSent` only if the request was certainly not sent. */
export function callStatus({ code, details, metadata }: StatusObject, wasSent: boolean): CallStatus {
  return {
    name: (status[code] as StatusName | undefined) ?? 'UNKNOWN',
    text: plainText(details),
    wasSent,
    quorateCode: trailer(metadata, 'quorate-code'),
    quorateDetail: decoded(trailer(metadata, 'quorate-detail')),
  };
}

function trailer(metadata: GrpcMetadata, name: string): string | undefined {
  const [value] = metadata.get(name);
  return typeof value === 'string' ? value : undefined;
}

function decoded(text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  try {
    return decodeURIComponent(text);
  } catch {
    // The detail is only shown to people, so the undecoded text is better than none.
    return text;
  }
}
