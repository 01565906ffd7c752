/** Converts the requests of a Watch stream to calls on the member's WatchStream. */
import {
  type WatchCreateRequest,
  WatchCreateRequest_FilterType,
  type WatchRequest,
} from '@quorate/proto/etcd/watch.js';
import { byteStringFrom } from '../../lib/bytes.js';
import { clampedInteger } from '../../lib/integers.js';
import type { WatchSpec, WatchStream } from '../../member/member.js';
import { FLAT, type MessageShape } from '../framing/wire-check.js';

export const watchRequestShape: MessageShape = { 1: FLAT, 2: FLAT, 3: FLAT };

/** Applies one request to the stream. An empty request is ignored. */
export function handleRequest(stream: WatchStream, { requestUnion }: WatchRequest): void {
  switch (requestUnion?.$case) {
    case 'createRequest':
      stream.create(specFrom(requestUnion.value), requestUnion.value.watchId);
      return;
    case 'cancelRequest':
      stream.cancel(requestUnion.value.watchId);
      return;
    case 'progressRequest':
      stream.requestProgress();
      return;
    case undefined:
      return;
  }
}

function specFrom(request: WatchCreateRequest): WatchSpec {
  const { filters } = request;
  return {
    // An empty key means the smallest key, so with an open range end it watches all keys.
    key: byteStringFrom(request.key) || '\0',
    rangeEnd: byteStringFrom(request.rangeEnd),
    startRevision: clampedInteger(request.startRevision),
    noPut: filters.includes(WatchCreateRequest_FilterType.NOPUT),
    noDelete: filters.includes(WatchCreateRequest_FilterType.NODELETE),
    prevKv: request.prevKv,
    progressNotify: request.progressNotify,
    fragment: request.fragment,
  };
}
