#!/usr/bin/env bash
# @ai-sdk/openai 4.0.133 with llama.cpp 9222: a stream of the Responses API arrives whole, and ends as an error.
#
# Responses is this provider's default API, and llama.cpp offers it. But its events lack fields such as `created_at`
# and `output_index`, which the provider requires. All text and the right usage arrive, between error parts, and the
# finish reason is "error". Code that retries, bills or sheds load by the finish reason takes each call for a failure.
# Seen on 2026-12-27, with a maximum of 2: text " la la", 2 tokens of output, 4 error parts, finish reason "error".
# The same call by Chat Completions has no error part, and the reason "length".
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

npm install --silent --prefix . @ai-sdk/openai@4.0.133 zod@4.6.7
cat >ask.mjs <<'EOF'
import { createOpenAI } from "@ai-sdk/openai";

const provider = createOpenAI({ apiKey: "none", baseURL: `http://127.0.0.1:${process.argv[2]}/v1` });
const prompt = [{ role: "user", content: [{ type: "text", text: "Hi" }] }];
for (const model of [provider("tiny"), provider.chat("tiny")]) {
  const parts = [];
  for await (const part of (await model.doStream({ prompt, maxOutputTokens: 2 })).stream) parts.push(part);
  const text = parts.map((part) => part.delta ?? "").join("");
  const errors = parts.filter((part) => part.type === "error").length;
  const { usage, finishReason } = parts.at(-1);
  console.log(`${model.provider}:${text}, ${usage.outputTokens.total} tokens, ${errors} errors, ${finishReason.unified}`);
}
EOF
seen=$(node ask.mjs "$port")
expected="openai.responses: la la, 2 tokens, 4 errors, error
openai.chat: la la, 2 tokens, 0 errors, length"
if [[ $seen != "$expected" ]]; then
  echo "Changed:"$'\n'"$seen"
  exit 1
fi
echo "Still so:"$'\n'"$seen"
