/** WebSocket of browsers. Node resolves `#websocket` to the package `ws` instead. */
export default globalThis.WebSocket;
