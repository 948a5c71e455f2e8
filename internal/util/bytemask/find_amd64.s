//go:build !purego

#include "textflag.h"

// MARK stores the mask of 32 bytes.
#define MARK(from, to) \
	VMOVDQU   from(SI), Y0 \
	VPCMPEQB  Y0, Y4, Y1   \
	VPCMPEQB  Y0, Y5, Y2   \
	VPCMPEQB  Y0, Y6, Y3   \
	VPCMPGTB  Y0, Y7, Y0   \
	VPOR      Y1, Y2, Y1   \
	VPOR      Y0, Y3, Y0   \
	VPOR      Y0, Y1, Y0   \
	VPMOVMSKB Y0, AX       \
	MOVL      AX, to(DI)

// func findAVX2(mask, text *byte, size int, set *[4]byte)
TEXT ·findAVX2(SB), NOSPLIT, $0-32
	MOVQ         mask+0(FP), DI
	MOVQ         text+8(FP), SI
	MOVQ         size+16(FP), CX
	MOVQ         set+24(FP), AX
	VPBROADCASTB 0(AX), Y4
	VPBROADCASTB 1(AX), Y5
	VPBROADCASTB 2(AX), Y6
	VPBROADCASTB 3(AX), Y7

block:
	MARK(0, 0)
	MARK(32, 4)
	ADDQ $64, SI
	ADDQ $8, DI
	SUBQ $64, CX
	JNZ  block
	VZEROUPPER
	RET

// func asciiBlocksAVX2(text []byte) (n int)
TEXT ·asciiBlocksAVX2(SB), NOSPLIT, $0-32
	MOVQ text_base+0(FP), SI
	MOVQ text_len+8(FP), DX
	ANDQ $-128, DX
	XORQ CX, CX
	JMP  test

block:
	VMOVDQU   (SI)(CX*1), Y0
	VPOR      32(SI)(CX*1), Y0, Y0
	VPOR      64(SI)(CX*1), Y0, Y0
	VPOR      96(SI)(CX*1), Y0, Y0
	VPMOVMSKB Y0, AX
	TESTL     AX, AX
	JNZ       done
	ADDQ      $128, CX

test:
	CMPQ CX, DX
	JB   block

done:
	MOVQ CX, n+24(FP)
	VZEROUPPER
	RET

// END writes the place of the lowest bit of AX as the end of a span and, with one more, as the beginning of the next. It clears that bit.
#define END(n) \
	TZCNTQ AX, BX        \
	BLSRQ  AX, AX        \
	IMULQ  R12, BX       \
	ADDQ   R11, BX       \
	MOVQ   BX, (8*n+4)(R13)

// func splitBMI(spans *textcopy.Span, count, enough int, words []uint64, at int32, text *byte) (newCount, used int)
//
// R12 has a 1 in both halves. R11 has the place of a word's first bit in its lower half, and one more in the upper.
TEXT ·splitBMI(SB), NOSPLIT, $0-80
	MOVQ  spans+0(FP), DI
	MOVQ  count+8(FP), CX
	MOVQ  words_base+24(FP), R8
	MOVL  at+48(FP), R11
	MOVQ  text+56(FP), SI
	ADDQ  R11, SI
	MOVQ  $0x100000001, R12
	IMULQ R12, R11
	LEAQ  -1(R11)(R12*1), R11
	MOVQ  $0x4000000040, R10
	XORQ  DX, DX

word:
	MOVQ       (R8)(DX*8), AX
	PREFETCHT1 4096(SI)
	LEAQ       (DI)(CX*8), R13
	POPCNTQ    AX, R9
	ADDQ       R9, CX

eight:
	END(0)
	END(1)
	END(2)
	END(3)
	END(4)
	END(5)
	END(6)
	END(7)
	ADDQ  $64, R13
	TESTQ AX, AX
	JNZ   eight
	ADDQ  $64, SI
	ADDQ  R10, R11
	INCQ  DX
	CMPQ  CX, enough+16(FP)
	JAE   done
	CMPQ  DX, words_len+32(FP)
	JB    word

done:
	MOVQ CX, newCount+64(FP)
	MOVQ DX, used+72(FP)
	RET
