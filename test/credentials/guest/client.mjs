// Prints the response to a fetch, and to a message on a WebSocket.
const name = process.argv[2];
console.log(await (await fetch(`https://${name}/`, {headers: {Authorization: "Bearer dummy"}})).text());
const socket = new WebSocket(`wss://${name}/websocket`);
socket.onopen = () => socket.send("hello");
socket.onmessage = (event) => process.stdout.write(event.data, () => process.exit(0));
