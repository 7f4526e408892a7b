"""Writes a language model of 250 kB, in GGUF, to the file that the argument names.

It has one layer, reads text byte by byte, and answers " la li la li" without end.
"""

import sys

import gguf
import numpy

WIDTH = 64
WORDS = ["<unk>", "<s>", "</s>", *(f"<0x{byte:02X}>" for byte in range(256)), "▁", "▁l", "▁la", "▁li"]
# The places of " la" and " li" in WORDS.
LA, LI = -2, -1
Type = gguf.TokenType

file = gguf.GGUFWriter(sys.argv[1], "llama")
file.add_context_length(65_536)
file.add_embedding_length(WIDTH)
file.add_feed_forward_length(WIDTH)
file.add_block_count(1)
file.add_head_count(1)
file.add_head_count_kv(1)
file.add_layer_norm_rms_eps(1e-5)
file.add_file_type(0)
file.add_tokenizer_model("llama")
file.add_token_list(WORDS)
file.add_token_scores([0.0] * len(WORDS))
file.add_token_types([Type.UNKNOWN, Type.CONTROL, Type.CONTROL] + [Type.BYTE] * 256 + [Type.NORMAL] * 4)
file.add_chat_template("{% for one in messages %}{{ one.content }}\n{% endfor %}")

# The layer does nothing, so the last token alone chooses the next: " li" after " la", and " la" after all others.
embedding, output = numpy.zeros((2, len(WORDS), WIDTH), "f4")
embedding[:, 0] = 1
embedding[LA, :2] = (0, 1)
output[LA, 0] = output[LI, 1] = 8
file.add_tensor("token_embd.weight", embedding)
file.add_tensor("output.weight", output)
for name in "output_norm", "blk.0.attn_norm", "blk.0.ffn_norm":
    file.add_tensor(f"{name}.weight", numpy.ones(WIDTH, "f4"))
for name in "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down":
    file.add_tensor(f"blk.0.{name}.weight", numpy.zeros((WIDTH, WIDTH), "f4"))

file.write_header_to_file()
file.write_kv_data_to_file()
file.write_tensors_to_file()
file.close()
