/** How every door for clients refuses a message that is too long. The text is that of grpc-js. */
export function tooLargeText(bytes: number, bytesMax: number): string {
  return `Received message larger than max (${bytes} vs ${bytesMax})`;
}
