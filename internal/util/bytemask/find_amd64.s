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
