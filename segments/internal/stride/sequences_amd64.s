//go:build !purego

#include "go_asm.h"
#include "textflag.h"

// R13 points to the sequences. A step has three times four bytes.
#define LITERALS (sequences_streams)
#define OFFSETS  (sequences_streams+stream__size)
#define STEP(of, field, index) (of+stream_steps+field)(R13)(index*4)

// ADD_BITS adds the bits in R12 to those in R10, of which there are CX.
#define ADD_BITS \
	SHLXQ CX, R12, R12 \
	ORQ   R12, R10

// ADVANCE is stream.advance, and adds the bits.
#define ADVANCE(of, state, index) \
	MOVL    STEP(of, step_bits, index), R11                     \
	ADDL    state, R11                                          \
	SHRL    $16, R11                                            \
	ANDL    $31, R11                                            \
	BZHIL   R11, state, R12                                     \
	SHRXL   R11, state, state                                   \
	ADDB    STEP(of, step_first, index), state                  \
	MOVBLZX state, state                                        \
	MOVL    (of+stream_table+table_states)(R13)(state*4), state \
	ADD_BITS                                                    \
	ADDL    R11, CX

#define ADD_EXTRA(of, index) \
	MOVL STEP(of, step_extra, index), R12 \
	ADD_BITS                              \
	ADDB STEP(of, step_extraCount, index), CX

// func encodeWithOneMatch(s *sequences, w *bitWriter, list []sequence) (left int)
TEXT ·encodeWithOneMatch(SB), NOSPLIT, $0-48
	MOVQ    s+0(FP), R13
	MOVL    (LITERALS+stream_state)(R13), R8
	MOVL    (OFFSETS+stream_state)(R13), R9
	MOVQ    w+8(FP), AX
	MOVQ    bitWriter_bytes(AX), DI
	ADDQ    bitWriter_bytes+8(AX), DI
	MOVQ    bitWriter_bits(AX), R10
	MOVBLZX bitWriter_count(AX), CX
	MOVQ    list_len+24(FP), BX
	IMUL3Q  $sequence__size, BX, SI
	ADDQ    list_base+16(FP), SI

next:
	SUBQ $sequence__size, SI
	MOVL sequence_literals(SI), AX
	MOVL sequence_offset(SI), DX
	MOVL sequence_match(SI), R11
	ORL  AX, R11
	ORL  DX, R11
	CMPL R11, $const_smallValues
	JAE  done
	LEAQ (AX)(AX*2), AX
	LEAQ (DX)(DX*2), DX
	ADVANCE(OFFSETS, R9, DX)
	ADVANCE(LITERALS, R8, AX)
	ADD_EXTRA(LITERALS, AX)
	ADD_EXTRA(OFFSETS, DX)

	MOVQ  R10, (DI)
	MOVL  CX, R11
	ANDL  $7, CX
	ANDL  $56, R11
	SHRXQ R11, R10, R10
	SHRL  $3, R11
	ADDQ  R11, DI
	DECQ  BX
	JNZ   next

done:
	MOVL R8, (LITERALS+stream_state)(R13)
	MOVL R9, (OFFSETS+stream_state)(R13)
	MOVQ w+8(FP), AX
	SUBQ bitWriter_bytes(AX), DI
	MOVQ DI, bitWriter_bytes+8(AX)
	MOVQ R10, bitWriter_bits(AX)
	MOVB CX, bitWriter_count(AX)
	MOVQ BX, left+40(FP)
	RET
