/** The header with which the SDK requests heartbeats on a stream (proto/quorate/v1/heartbeat.proto). */
export const HEARTBEATS_HEADER = 'quorate-heartbeats';

/** The shortest heartbeat interval, and the time within which a member sends some message after a request. */
export const HEARTBEAT_MS = 250;
