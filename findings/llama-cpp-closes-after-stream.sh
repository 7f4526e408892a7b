#!/usr/bin/env bash
# llama.cpp 9222: a streamed answer has `Keep-Alive: timeout=5, max=100`, and the server closes the connection after it.
#
# An answer without a stream keeps the connection, as that header says. A client with a pool sends its next request on
# the same connection, and fails with "other side closed" if it is faster than the server's close. That is rare on an
# idle machine. A gateway then answers 502, and a POST is not sent again. `Connection: close` in the request avoids it.
# Seen on 2026-12-27: both answers have the header; a second later, only the connection of the stream is closed.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --yes --quiet --override-channels --channel conda-forge --prefix ./conda 'llama.cpp=9222=cpu*' >/dev/null
python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check gguf==0.19.0
# A model of one empty layer that repeats " la" without end.
python/bin/python - <<'EOF'
import gguf, numpy
words = ["<unk>", "<s>", "</s>", *(f"<0x{byte:02X}>" for byte in range(256)), "▁la"]
file = gguf.GGUFWriter("tiny.gguf", "llama")
sizes = dict(context_length=4096, embedding_length=64, feed_forward_length=64, block_count=1, head_count=1)
for name, size in dict(sizes, head_count_kv=1, layer_norm_rms_eps=1e-5, file_type=0).items():
    getattr(file, f"add_{name}")(size)
file.add_tokenizer_model("llama")
file.add_token_list(words)
file.add_token_scores([0.0] * len(words))
file.add_token_types([2, 3, 3] + [6] * 256 + [1])
file.add_chat_template("{% for one in messages %}{{ one.content }}{% endfor %}")
output = numpy.zeros((len(words), 64), "f4")
output[-1] = 1
file.add_tensor("token_embd.weight", numpy.ones_like(output))
file.add_tensor("output.weight", output)
for name in "output_norm", "blk.0.attn_norm", "blk.0.ffn_norm":
    file.add_tensor(f"{name}.weight", numpy.ones(64, "f4"))
for name in "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down":
    file.add_tensor(f"blk.0.{name}.weight", numpy.zeros((64, 64), "f4"))
file.write_header_to_file()
file.write_kv_data_to_file()
file.write_tensors_to_file()
EOF
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
conda/bin/llama-server -m tiny.gguf --port "$port" -t 1 -c 4096 -np 4 --metrics >server.log 2>&1 &
curl --silent --fail --output ready --retry 60 --retry-delay 1 --retry-all-errors "127.0.0.1:$port/health"

seen=$(python/bin/python - "$port" <<'EOF'
import http.client, json, select, sys
for stream in False, True:
    connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]))
    body = {"messages": [{"role": "user", "content": "Hi"}], "max_tokens": 2, "stream": stream}
    connection.request("POST", "/v1/chat/completions", json.dumps(body))
    response = connection.getresponse()
    response.read()
    is_closed = select.select([connection.sock], [], [], 1)[0] and connection.sock.recv(1) == b""
    print(response.status, response.getheader("Keep-Alive"), "closed" if is_closed else "open", end="; ")
EOF
)
if [[ $seen != "200 timeout=5, max=100 open; 200 timeout=5, max=100 closed; " ]]; then
  echo "Changed. Without and with a stream: $seen"
  exit 1
fi
echo "Still so. Without and with a stream: $seen"
