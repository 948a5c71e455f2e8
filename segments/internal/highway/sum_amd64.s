//go:build !purego

#include "go_asm.h"
#include "textflag.h"

#define V0 Y0
#define V1 Y1
#define MUL0 Y2
#define MUL1 Y3
#define PACKET Y4
#define ZIPPER Y14
#define ROTATION Y15

// UPDATE mixes PACKET into the state.
#define UPDATE \
	VPADDQ   MUL0, V1, V1   \
	VPADDQ   PACKET, V1, V1 \
	VPSRLQ   $32, V0, Y5    \
	VPMULUDQ V1, Y5, Y5     \
	VPXOR    Y5, MUL0, MUL0 \
	VPADDQ   MUL1, V0, V0   \
	VPSRLQ   $32, V1, Y6    \
	VPMULUDQ V0, Y6, Y6     \
	VPXOR    Y6, MUL1, MUL1 \
	VPSHUFB  ZIPPER, V1, Y5 \
	VPADDQ   Y5, V0, V0     \
	VPSHUFB  ZIPPER, V0, Y6 \
	VPADDQ   Y6, V1, V1

#define FINAL_ROUND \
	VPERMD V0, ROTATION, PACKET \
	UPDATE

// The keys do not depend on each other, so the processor overlaps their rounds.
//
// func sumAVX2(sums *[16]byte, data *byte, offsets *int32, keys int, c *constants)
TEXT ·sumAVX2(SB), NOSPLIT, $0-40
	MOVQ    sums+0(FP), DI
	MOVQ    data+8(FP), R8
	MOVQ    offsets+16(FP), R9
	MOVQ    keys+24(FP), R10
	MOVQ    c+32(FP), R11
	VMOVDQU constants_zipper(R11), ZIPPER
	VMOVDQU constants_rotation(R11), ROTATION

key:
	// SI and CX are the bytes of the key that are left.
	MOVL    0(R9), SI
	MOVL    4(R9), CX
	SUBQ    SI, CX
	ADDQ    R8, SI
	VMOVDQU constants_v0(R11), V0
	VMOVDQU constants_v1(R11), V1
	VMOVDQU constants_mul0(R11), MUL0
	VMOVDQU constants_mul1(R11), MUL1

packet:
	CMPQ    CX, $32
	JB      remainder
	VMOVDQU (SI), PACKET
	UPDATE
	ADDQ    $32, SI
	SUBQ    $32, CX
	JMP     packet

remainder:
	TESTQ CX, CX
	JZ    final

	// The length is added to each half of a lane of v0, and rotates each half of v1.
	VMOVD        CX, X7
	VPBROADCASTD X7, Y7
	VPADDQ       Y7, V0, V0
	MOVL         $32, AX
	SUBL         CX, AX
	VMOVD        AX, X8
	VPBROADCASTD X8, Y8
	VPSLLVD      Y7, V1, Y7
	VPSRLVD      Y8, V1, V1
	VPOR         Y7, V1, V1

	// DX is the bytes of the whole words.
	MOVQ    CX, DX
	ANDQ    $28, DX
	MOVQ    R11, AX
	SUBQ    DX, AX
	VMOVDQU (SI), PACKET
	VPAND   (constants_keep+32)(AX), PACKET, PACKET
	TESTQ   $16, CX
	JZ      short

	// Word 7 is the last four bytes.
	VPBROADCASTD -4(SI)(CX*1), Y7
	VPAND        (constants_place+28-4*7)(R11), Y7, Y7
	JMP          last

short:
	// Word 4 is the first, the middle and the last of the bytes behind the whole words, or 0 without such bytes.
	MOVBLZX      -1(SI)(CX*1), AX
	SHLL         $8, AX
	ADDQ         DX, SI
	ANDQ         $3, CX
	MOVQ         CX, BX
	SHRQ         $1, BX
	MOVBLZX      (SI)(BX*1), BX
	ORL          BX, AX
	SHLL         $8, AX
	MOVBLZX      (SI), BX
	ORL          BX, AX
	TESTQ        CX, CX
	CMOVLEQ      CX, AX
	VMOVD        AX, X7
	VPBROADCASTD X7, Y7
	VPAND        (constants_place+28-4*4)(R11), Y7, Y7

last:
	VPOR Y7, PACKET, PACKET
	UPDATE

final:
	FINAL_ROUND
	FINAL_ROUND
	FINAL_ROUND
	FINAL_ROUND
	FINAL_ROUND
	FINAL_ROUND

	// The hash is the lower lanes of v0 + mul0, plus the upper ones of v1 + mul1.
	VPADDQ       MUL0, V0, V0
	VPADDQ       MUL1, V1, V1
	VEXTRACTI128 $1, V1, X1
	VPADDQ       X0, X1, X0
	VMOVDQU      X0, (DI)
	ADDQ         $16, DI
	ADDQ         $4, R9
	DECQ         R10
	JNZ          key
	VZEROUPPER
	RET
