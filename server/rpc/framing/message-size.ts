/** Returns the error text for an oversized client message. All transports use it, and it matches that of grpc-js. */
export function tooLargeText(bytes: number, bytesMax: number): string {
  return `Received message larger than max (${bytes} vs ${bytesMax})`;
}
