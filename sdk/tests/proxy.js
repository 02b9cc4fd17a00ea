/** Proxy for a node that tells the lie whose number is the path of the URL, and none for other paths. */

import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import * as sdk from "@pyralog/sdk";
import { WebSocket, WebSocketServer } from "ws";
import { canonical, list } from "../typescript/dist/codec.js";

const RESULT_CODECS = {
  lightProof: canonical(sdk.ChainProof),
  lightBlock: canonical(sdk.CompactLightBlock),
  block: sdk.BlockView,
  receipts: list(sdk.Receipt),
};

/** Serves JSON on loopback, also to web pages. Returns the server and its URL. */
export async function serveJson(handle) {
  const server = createServer(async (request, response) => {
    response.setHeader("access-control-allow-origin", "*");
    response.setHeader("access-control-allow-headers", "content-type");
    try {
      response.end(request.method === "OPTIONS" ? "" : JSON.stringify((await handle(request)) ?? null));
    } catch (error) {
      console.error(error);
      response.writeHead(500).end(String(error));
    }
  });
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { server, url: `http://127.0.0.1:${server.address().port}` };
}

export async function forward(url, call) {
  const headers = { "content-type": "application/json" };
  return (await fetch(url, { method: "POST", headers, body: JSON.stringify(call) })).json();
}

export async function startProxy(upstream, lies) {
  const lieOf = (request) => lies[request.url.slice(1)] ?? {};
  const { server, url } = await serveJson(async (request) => {
    const [lie, call] = [lieOf(request), await json(request)];
    const response = await forward(lie.upstream ?? upstream, call);
    const method = call.method.replace("pyralog_", "");
    if (response.result && lie.json) response.result = lie.json(response.result);
    if (response.result && lie[method]) {
      const honest = RESULT_CODECS[method].fromJson(response.result);
      response.result = RESULT_CODECS[method].toJson((await lie[method](honest, call.params)) ?? honest);
    }
    return response;
  });

  new WebSocketServer({ server }).on("connection", (client, request) => {
    const node = new WebSocket(upstream.replace("http", "ws"));
    const opened = new Promise((resolve) => node.on("open", resolve));
    client.on("message", (data) => opened.then(() => node.send(String(data))));
    node.on("message", (data) => {
      const [message, hook] = [JSON.parse(data), lieOf(request).item];
      if (!hook || !message.params) return client.send(String(data));
      const honest = sdk.BlockItem.fromJson(message.params.result);
      for (const item of hook(honest) ?? [honest]) {
        client.send(JSON.stringify({ ...message, params: { ...message.params, result: sdk.BlockItem.toJson(item) } }));
      }
    });
    client.on("error", () => {}).on("close", () => node.terminate());
    node.on("error", () => {}).on("close", () => client.close());
  });
  return url;
}
